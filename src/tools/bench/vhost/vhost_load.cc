#include "tools/bench/vhost/vhost_load.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <optional>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "base/time.h"
#include "gateway/vhost/virtio.h"
#include "mem/memfd.h"
#include "tools/srpc/cpu_time.h"

namespace cairn::bench {
namespace {

constexpr uint32_t kRingSize = vhost::kMaxQueueSize;
constexpr uint32_t kChainLength = 3;  // header, data, status
constexpr uint32_t kChainsPerRing = 256;
constexpr uint64_t kMaxGuestBytes = uint64_t{1} << 30;
constexpr Duration kVhostTimeout = seconds(60);
constexpr Duration kHangUpCheckInterval = milliseconds(100);

// One queue's part of the shared memory. The data buffers follow those of all queues.
struct alignas(4096) SharedQueue {
  std::array<vhost::Descriptor, kRingSize> descriptors;
  vhost::RingHeader available;
  std::array<uint16_t, kRingSize + 1> available_entries;
  alignas(64) vhost::RingHeader used;
  std::array<vhost::UsedEntry, kRingSize + 1> used_entries;
  std::array<vhost::BlockHeader, kChainsPerRing> headers;
  std::array<vhost::BlockStatus, kChainsPerRing> statuses;
};

class GuestDriver {
 public:
  GuestDriver(VhostFrontEnd front, const Workload& workload)
      : front_(std::move(front)),
        workload_(workload),
        places_(std::min(workload.span, front_.disk().bytes) / workload.size),
        queues_(workload.queues),
        random_(workload.seed) {}
  GuestDriver(const GuestDriver&) = delete;
  GuestDriver& operator=(const GuestDriver&) = delete;
  ~GuestDriver() {
    if (!memory_.empty()) ::munmap(memory_.data(), memory_.size());
  }

  Result<Measured> run() {
    TRY(share_memory());
    TRY(start_queues());
    const Time start = clock_.now();
    end_ = start + nanoseconds(static_cast<int64_t>(workload_.seconds * 1e9));
    last_completion_ = start;
    const int64_t cpu = srpc::tools::process_cpu_us();
    for (uint32_t slot = 0; slot < workload_.depth; ++slot)
      submit(queues_[slot % queues_.size()], slot / workload_.queues);
    while (in_flight_ > 0) {
      for (Queue& queue : queues_) publish(queue);
      TRY(wait());
      for (Queue& queue : queues_) TRY(reap(queue));
    }
    measured_.seconds = (clock_.now() - start).seconds();
    measured_.cpu_us = static_cast<double>(srpc::tools::process_cpu_us() - cpu);
    return measured_;
  }

 private:
  struct Queue {
    SharedQueue* shared = nullptr;
    Fd kick{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    uint16_t next_available = 0;
    uint16_t next_used = 0;
    std::array<std::optional<Time>, kChainsPerRing> began{};  // none: not in flight
  };

  uint64_t address_of(const void* field) const { return static_cast<const std::byte*>(field) - memory_.data(); }

  Result<void> share_memory() {
    const size_t data_start = queues_.size() * sizeof(SharedQueue);
    const size_t bytes = data_start + size_t{workload_.depth} * workload_.size;
    const Fd file = mem::make_memfd("cairn-bench");
    if (!file || ::ftruncate(file.get(), static_cast<off_t>(bytes)) != 0) return error_from_errno(errno, "memfd");
    void* start = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    if (start == MAP_FAILED) return error_from_errno(errno, "mapping the shared memory");
    memory_ = {static_cast<std::byte*>(start), bytes};
    for (size_t i = 0; i < queues_.size(); ++i) queues_[i].shared = static_cast<SharedQueue*>(start) + i;
    for (size_t at = data_start; at < bytes; at += sizeof(uint64_t)) vary(at);
    for (uint32_t slot = 0; slot < workload_.depth; ++slot) {
      describe(*queues_[slot % queues_.size()].shared, slot / workload_.queues,
               data_start + size_t{slot} * workload_.size);
    }
    return front_.share_memory(file.get(), bytes);
  }

  void vary(uint64_t address) { *reinterpret_cast<uint64_t*>(&memory_[address]) = random_.next(); }

  void describe(SharedQueue& shared, uint32_t chain, uint64_t data) const {
    using vhost::Descriptor;
    const uint32_t head = chain * kChainLength;
    const auto data_flags = static_cast<uint16_t>(Descriptor::kNext | (workload_.writes ? 0 : Descriptor::kWritable));
    shared.descriptors[head] = {address_of(&shared.headers[chain]), sizeof(vhost::BlockHeader), Descriptor::kNext,
                                static_cast<uint16_t>(head + 1)};
    shared.descriptors[head + 1] = {data, workload_.size, data_flags, static_cast<uint16_t>(head + 2)};
    shared.descriptors[head + 2] = {address_of(&shared.statuses[chain]), 1, Descriptor::kWritable, 0};
  }

  Result<void> start_queues() {
    for (uint32_t i = 0; i < workload_.queues; ++i) {
      if (!queues_[i].kick || !call_) return error_from_errno(EMFILE, "eventfd");
      SharedQueue& shared = *queues_[i].shared;
      if (!workload_.sleeps) shared.available.flags = vhost::RingHeader::kNoNotifications;
      const vhost::VringAddresses addresses{.index = i,
                                            .descriptors = address_of(&shared.descriptors),
                                            .used = address_of(&shared.used),
                                            .available = address_of(&shared.available)};
      TRY(front_.start_queue(addresses, kRingSize, queues_[i].kick.get(), call_.get()));
    }
    return front_.synchronize();
  }

  void submit(Queue& queue, uint32_t chain) {
    SharedQueue& shared = *queue.shared;
    const auto head = static_cast<uint16_t>(chain * kChainLength);
    const uint64_t place = workload_.sequential ? next_place_++ % places_ : random_.below(places_);
    shared.headers[chain] = {.type = workload_.writes ? vhost::BlockType::write : vhost::BlockType::read,
                             .sector = place * workload_.size / vhost::kSectorBytes};
    if (workload_.writes) vary(shared.descriptors[head + 1].address);
    shared.statuses[chain] = vhost::BlockStatus::io_error;
    shared.available_entries[queue.next_available++ % kRingSize] = head;
    queue.began[chain] = clock_.now();
    ++in_flight_;
  }

  static void publish(Queue& queue) {
    if (queue.shared->available.index == queue.next_available) return;
    vhost::store_shared(queue.shared->available.index, queue.next_available);
    vhost::full_barrier();
    if ((vhost::load_shared(queue.shared->used.flags) & vhost::RingHeader::kNoNotifications) != 0) return;
    ::eventfd_write(queue.kick.get(), 1);
  }

  Result<void> wait() {
    const Duration idle = clock_.now() - last_completion_;
    if (!workload_.sleeps && idle < kHangUpCheckInterval) return {};
    if (idle > kVhostTimeout)
      return Error(Errc::timed_out, "no request has completed for 60 s; see the back end's log");
    std::array<pollfd, 2> events{{{front_.socket(), POLLRDHUP, 0}, {call_.get(), POLLIN, 0}}};
    ::poll(events.data(), events.size(), workload_.sleeps ? static_cast<int>(kHangUpCheckInterval.ms()) : 0);
    if (events[0].revents != 0) return Error(Errc::closed, "the back end has closed the socket; see its log");
    eventfd_t interrupts = 0;
    ::eventfd_read(call_.get(), &interrupts);
    return {};
  }

  Result<void> reap(Queue& queue) {
    for (const uint16_t end = vhost::load_shared(queue.shared->used.index); queue.next_used != end; ++queue.next_used) {
      const uint32_t chain = queue.shared->used_entries[queue.next_used % kRingSize].head / kChainLength;
      if (chain >= kChainsPerRing || !queue.began[chain]) {
        return Error(Errc::protocol_error, "the back end has completed a request that was not in flight");
      }
      if (queue.shared->statuses[chain] != vhost::BlockStatus::ok) {
        return Error(Errc::io_error, "a request has failed; see the back end's log");
      }
      last_completion_ = clock_.now();
      measured_.latency.record((last_completion_ - *std::exchange(queue.began[chain], std::nullopt)).ns);
      --in_flight_;
      if (last_completion_ < end_) submit(queue, chain);
    }
    return {};
  }

  VhostFrontEnd front_;
  const Workload& workload_;
  const uint64_t places_;
  std::span<std::byte> memory_;
  std::vector<Queue> queues_;
  const Fd call_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};  // of all queues
  SeededRng random_;
  const SystemClock clock_;
  uint64_t next_place_ = 0;
  uint32_t in_flight_ = 0;
  Time end_;
  Time last_completion_;
  Measured measured_;
};

}  // namespace

Result<void> check_vhost_load(const VhostFrontEnd::DiskInfo& disk, const Workload& workload) {
  const auto refuse = [](std::string why) { return Error(Errc::invalid_argument, std::move(why)); };
  if (workload.writes && disk.read_only) return refuse("the disk is read-only: use --op read");
  if (workload.size % disk.block_bytes != 0 || workload.size % vhost::kSectorBytes != 0) {
    return refuse(fmt::format("--size must be a multiple of the disk's block size, {} bytes", disk.block_bytes));
  }
  if (workload.size > std::min(workload.span, disk.bytes)) return refuse("--size exceeds the disk or --span");
  if (workload.queues > disk.queues_max) return refuse(fmt::format("--queues: the disk has {}", disk.queues_max));
  if (workload.depth > workload.queues * kChainsPerRing) {
    return refuse(fmt::format("a queue holds {} requests: lower --depth, or raise --queues", kChainsPerRing));
  }
  if (uint64_t{workload.depth} * workload.size > kMaxGuestBytes) return refuse("--depth times --size exceeds 1 GiB");
  return {};
}

Result<Measured> run_vhost_load(const std::string& socket, const Workload& workload) {
  TRY(VhostFrontEnd front, VhostFrontEnd::connect(socket));
  TRY(check_vhost_load(front.disk(), workload));
  return GuestDriver(std::move(front), workload).run();
}

}  // namespace cairn::bench
