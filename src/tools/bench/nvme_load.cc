#include "tools/bench/nvme_load.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/rng.h"
#include "base/time.h"
#include "base/units.h"
#include "gateway/nvmf/identify_pages.h"
#include "tools/srpc/cpu_time.h"

namespace cairn::bench {

using namespace nvmf;
using Bytes = NvmeConnection::Bytes;

namespace {

constexpr uint32_t kForceUnitAccess = 1U << 30;
constexpr Duration kPatience = seconds(30);
constexpr uint32_t kAuthenticate = 0x60000;  // in the result of Connect: in band, or for a secure channel

struct Property {
  static constexpr uint32_t capabilities = 0;
  static constexpr uint32_t configuration = 0x14;
  static constexpr uint32_t status = 0x1c;
};

Result<uint16_t> join(NvmeConnection& connection, const NvmeTarget::Name& name, uint16_t queue, uint16_t controller,
                      uint32_t entries) {
  ConnectData data;
  // Any that isn't zero; hosts are told apart by their names.
  std::ranges::fill(data.host_id, uint8_t{0x42});
  data.controller_id = controller;
  set_text(data.subsystem_nqn, name.subsystem, '\0');
  set_text(data.host_nqn, name.host, '\0');
  Command command{.opcode = Admin::fabrics, .nsid = Fabrics::connect};
  command.cdw10 = uint32_t{queue} << 16;
  command.cdw11 = (entries - 1) | 4U << 16;  // without flow control
  Bytes bytes;
  append(bytes, data);
  TRY(const auto reply, connection.call(command, bytes, 0));
  if ((reply.result & kAuthenticate) != 0) {
    return Error(Errc::permission_denied,
                 "the target requires authentication, which cairn-bench doesn't support: use a target without secrets");
  }
  return static_cast<uint16_t>(reply.result);
}

Command property(uint8_t type, uint32_t offset, uint32_t value) {
  Command command{.opcode = Admin::fabrics, .nsid = type};
  command.cdw11 = offset;
  command.cdw12 = value;
  return command;
}

// The most commands that one queue gets at a time. Those that go by their data may all go the same way.
uint32_t queue_depth(const Workload& workload) {
  return workload.near ? workload.depth : (workload.depth + workload.queues - 1) / workload.queues;
}

constexpr uint8_t kAnyQueue = UINT8_MAX;
// Each write is a window into random bytes: equal pages would let a target compress them, or their checksums.
constexpr size_t kPayloadVariants = 256 << 10;

// One load.
class Runner {
 public:
  struct Disk {
    uint32_t namespace_id;
    uint32_t block;
    uint32_t capsule_data;
    uint64_t places;  // where a command may begin
    uint64_t stripe_bytes;
    std::vector<uint8_t> near{};  // the queue for each stripe; empty: any
  };
  Runner(std::span<NvmeConnection> queues, const Workload& workload, Disk disk)
      : queues_(queues),
        workload_(workload),
        disk_(std::move(disk)),
        noise_(workload.size + kPayloadVariants),
        payloads_(workload.depth),
        began_(workload.depth),
        random_(workload.seed) {
    SeededRng(workload.seed).fill(noise_);
  }

  Result<Measured> run() {
    Measured measured;
    const Time start = clock_.now();
    const Time end = start + nanoseconds(static_cast<int64_t>(workload_.seconds * 1e9));
    const int64_t cpu = srpc::tools::process_cpu_us();
    for (uint32_t id = 0; id < workload_.depth; ++id) submit(static_cast<uint16_t>(id));
    TRY(flush());
    Time heard = start;
    for (size_t turn = 0; running_ > 0; ++turn) {
      if (workload_.sleeps && turn % queues_.size() == 0) NvmeConnection::wait_for_any(queues_, seconds(1));
      NvmeConnection& queue = queues_[turn % queues_.size()];
      TRY(const bool came, queue.poll([&](const DataHeader& header) { return on_pdu(queue, header, measured); }));
      const Time now = clock_.now();
      stopping_ = stopping_ || (now >= end && !workload_.one_pass);
      if (came) {
        heard = now;
        TRY(flush());
      } else if (now - heard > kPatience) {
        return Error(Errc::timed_out, fmt::format("{} commands have not completed within 30 s", running_));
      }
    }
    measured.seconds = (clock_.now() - start).seconds();
    measured.cpu_us = static_cast<double>(srpc::tools::process_cpu_us() - cpu);
    return measured;
  }

 private:
  Result<void> flush() {
    for (NvmeConnection& queue : queues_) TRY(queue.flush());
    return {};
  }

  NvmeConnection& queue_for(uint16_t id, uint64_t block) {
    const uint8_t near = disk_.near.empty() ? kAnyQueue : disk_.near[block * disk_.block / disk_.stripe_bytes];
    return queues_[near == kAnyQueue ? id % queues_.size() : near];
  }

  void submit(uint16_t id) {
    if (workload_.one_pass && next_place_ == disk_.places) return;
    const bool in_order = workload_.one_pass || workload_.sequential;
    const uint64_t place = in_order ? next_place_++ % disk_.places : random_.below(disk_.places);
    const uint64_t first = place * (workload_.step() / disk_.block);
    Command command{.opcode = workload_.writes ? Nvm::write : Nvm::read, .cid = id, .nsid = disk_.namespace_id};
    command.cdw10 = static_cast<uint32_t>(first);
    command.cdw11 = static_cast<uint32_t>(first >> 32);
    command.cdw12 = (workload_.size / disk_.block - 1) | (workload_.writes ? kForceUnitAccess : 0);
    const bool along = workload_.writes && workload_.size <= disk_.capsule_data;
    command.data.type = along ? SglDescriptor::in_capsule : SglDescriptor::transport;
    command.data.length = workload_.size;
    payloads_[id] = std::span(noise_).subspan(submitted_++ % kPayloadVariants, workload_.size);
    queue_for(id, first).add(command, along ? payloads_[id] : std::span<const std::byte>());
    began_[id] = clock_.now();
    ++running_;
  }

  Result<void> on_pdu(NvmeConnection& queue, const DataHeader& header, Measured& measured) {
    switch (header.common.type) {
      case PduType::c2h_data:
        if ((header.common.flags & PduFlags::success) != 0) return done(header.cid, measured);
        return {};
      case PduType::r2t:
        if (!workload_.writes || header.cid >= payloads_.size() ||
            uint64_t{header.offset} + header.length > payloads_[header.cid].size()) {
          return Error(Errc::protocol_error, "the target requested data for an unknown command");
        }
        queue.add_data(header, payloads_[header.cid].subspan(header.offset, header.length));
        return {};
      case PduType::capsule_resp: {
        const auto completion = read_at<CapsuleResp>(bytes_of(header), 0).completion;
        const auto status = static_cast<uint16_t>(completion.status >> 1 & 0x7ff);
        if (status != 0) return status_error(workload_.writes ? "a write" : "a read", status);
        return done(completion.cid, measured);
      }
      default:
        return Error(Errc::closed, "the target terminated the connection with an error");
    }
  }

  Result<void> done(uint16_t id, Measured& measured) {
    if (id >= began_.size() || began_[id] == Time()) {
      return Error(Errc::protocol_error,
                   fmt::format("received a completion for command {}, which is not in flight", id));
    }
    measured.latency.record((clock_.now() - began_[id]).ns);
    began_[id] = {};
    --running_;
    if (!stopping_) submit(id);
    return {};
  }

  const std::span<NvmeConnection> queues_;
  const Workload& workload_;
  const Disk disk_;
  Bytes noise_;
  std::vector<std::span<const std::byte>> payloads_;  // by command
  size_t submitted_ = 0;
  std::vector<Time> began_;  // by command; zero: not under way
  SeededRng random_;
  const SystemClock clock_;
  uint64_t next_place_ = 0;  // of one pass
  uint32_t running_ = 0;
  bool stopping_ = false;
};

}  // namespace

Result<NvmeTarget> NvmeTarget::open(Name name) {
  TRY(NvmeConnection admin, NvmeConnection::open(name.address));
  NvmeTarget target(std::move(name), std::move(admin));
  TRY(target.controller_, join(target.admin_, target.name_, 0, kAnyController, 32));
  TRY(target.read_capabilities());
  TRY(target.enable());
  TRY(target.identify());
  return target;
}

Result<void> NvmeTarget::read_capabilities() {
  Command command = property(Fabrics::property_get, Property::capabilities, 0);
  command.cdw10 = 1;  // of eight bytes
  TRY(const auto reply, admin_.call(command, {}, 0));
  queue_depth_max_ = static_cast<uint16_t>(reply.result);
  page_shift_ = 12 + static_cast<uint32_t>(reply.result >> 48 & 15);
  if (queue_depth_max_ == 0) return Error(Errc::protocol_error, "the target's queues have no room for a command");
  return {};
}

Result<void> NvmeTarget::enable() {
  // Entries of 64 and 16 bytes, as always over Fabrics.
  TRY(admin_.call(property(Fabrics::property_set, Property::configuration, 0x460001), {}, 0));
  const SystemClock clock;
  const Time begun = clock.now();
  for (;;) {
    TRY(const auto reply, admin_.call(property(Fabrics::property_get, Property::status, 0), {}, 0));
    if ((reply.result & 1) != 0) return {};
    if (clock.now() - begun > kPatience) return Error(Errc::timed_out, "the controller isn't ready after 30 s");
  }
}

Result<void> NvmeTarget::identify() {
  Command command{.opcode = Admin::identify, .cdw10 = 1};
  TRY(const auto controller, admin_.call(command, {}, sizeof(IdentifyController)));
  const uint64_t capsule = uint64_t{read_at<IdentifyController>(controller.data, 0).io_capsule_units} * 16;
  capsule_data_ =
      capsule <= sizeof(Command) ? 0 : static_cast<uint32_t>(std::min<uint64_t>(capsule, 1 << 20) - sizeof(Command));
  command.cdw10 = 0;
  command.nsid = name_.namespace_id;
  TRY(const auto page, admin_.call(command, {}, sizeof(IdentifyNamespace)));
  const auto disk = read_at<IdentifyNamespace>(page.data, 0);
  const uint8_t shift = disk.format_table[disk.format & 15].block_shift;
  if (disk.size == 0) return status_error("Identify", status::invalid_namespace.code());
  if (shift < 9 || shift > 16 || disk.size > UINT64_MAX >> shift) {
    return Error(Errc::protocol_error, "the namespace reports an invalid size or block size");
  }
  block_ = 1U << shift;
  bytes_ = disk.size << shift;
  const auto maker = read_at<IdentifyController>(controller.data, 0);
  if (maker.mdts != 0 && page_shift_ + maker.mdts < 64) transfer_bytes_max_ = uint64_t{1} << (page_shift_ + maker.mdts);
  if (std::string_view(maker.model_number, sizeof maker.model_number).starts_with("Cairn")) {
    stripe_bytes_ = uint64_t{disk.optimal_boundary} << shift;
  }
  return {};
}

Result<std::vector<uint8_t>> NvmeTarget::find_near(std::span<NvmeConnection> queues, uint64_t span) const {
  constexpr size_t kAtOnce = 8 * size_t{Nvm::kNearStripesBytes};
  constexpr uint64_t kMostStripes = 1 << 28;
  if (stripe_bytes_ == 0) return Error(Errc::unsupported, "--near works only with Cairn targets: omit it");
  if (span / stripe_bytes_ > kMostStripes)
    return Error(Errc::too_large, "the volume is too large for --near: limit it with --span");
  std::vector<uint8_t> near((span - 1) / stripe_bytes_ + 1, kAnyQueue);
  for (size_t queue = 0; queue < queues.size(); ++queue) {
    for (size_t first = 0; first < near.size(); first += kAtOnce) {
      const uint64_t block = first * stripe_bytes_ / block_;
      Command command{.opcode = Nvm::near_stripes, .nsid = name_.namespace_id};
      command.cdw10 = static_cast<uint32_t>(block);
      command.cdw11 = static_cast<uint32_t>(block >> 32);
      TRY(const auto reply, queues[queue].call(command, {}, Nvm::kNearStripesBytes));
      for (size_t bit = 0; bit < std::min(kAtOnce, near.size() - first); ++bit) {
        if ((reply.data[bit / 8] >> bit % 8 & std::byte{1}) != std::byte{})
          near[first + bit] = static_cast<uint8_t>(queue);
      }
    }
  }
  return near;
}

Result<void> NvmeTarget::check(const Workload& workload) const {
  const uint64_t span = std::min(workload.span, bytes_);
  if (workload.size == 0 || workload.size % block_ != 0 || workload.size / block_ > 65536 || workload.size > span) {
    return Error(
        Errc::invalid_argument,
        fmt::format("{} bytes: the command size must be a multiple of the block size ({}) and must not exceed the span",
                    workload.size, block_));
  }
  if (workload.size > transfer_bytes_max_) {
    return Error(Errc::invalid_argument,
                 fmt::format("--size {0}: the target accepts at most {1} per command (MDTS); use --size {1} or less",
                             format_size_exact(workload.size), format_size_exact(transfer_bytes_max_)));
  }
  if (queue_depth(workload) > queue_depth_max_) {
    const uint32_t enough = (workload.depth + queue_depth_max_ - 1) / queue_depth_max_;
    return Error(Errc::invalid_argument,
                 fmt::format("--depth {}: the target accepts at most {} commands per queue (CAP.MQES); use a lower "
                             "depth, or spread them with --queues {}{}",
                             workload.depth, queue_depth_max_, enough, workload.near ? " and without --near" : ""));
  }
  return {};
}

Result<Measured> NvmeTarget::run(const Workload& workload) {
  TRY(check(workload));
  const uint64_t span = std::min(workload.span, bytes_);
  std::vector<NvmeConnection> queues;
  for (uint32_t id = 1; id <= workload.queues; ++id) {
    TRY(NvmeConnection queue, NvmeConnection::open(name_.address));
    TRY(join(queue, name_, static_cast<uint16_t>(id), controller_, queue_depth(workload) + 1));
    queues.push_back(std::move(queue));
  }
  Runner::Disk disk{name_.namespace_id, block_, capsule_data_, workload.places(bytes_), stripe_bytes_};
  if (workload.near) {
    TRY(disk.near, find_near(queues, span));
  }
  return Runner(queues, workload, std::move(disk)).run();
}

}  // namespace cairn::bench
