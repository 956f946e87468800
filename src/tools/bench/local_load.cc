#include "tools/bench/local_load.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <liburing.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <memory>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/rng.h"
#include "base/time.h"
#include "tools/srpc/cpu_time.h"

namespace cairn::bench {
namespace {

constexpr size_t kAlignment = 4096;

struct Free {
  void operator()(void* memory) const { free(memory); }
};

class LocalRunner {
 public:
  LocalRunner(Fd file, uint64_t places, const Workload& workload)
      : file_(std::move(file)),
        workload_(workload),
        places_(places),
        memory_(static_cast<std::byte*>(aligned_alloc(kAlignment, size_t{workload.size} * workload.depth))),
        began_(workload.depth),
        random_(workload.seed) {}
  ~LocalRunner() {
    if (ready_) io_uring_queue_exit(&ring_);
  }
  LocalRunner(const LocalRunner&) = delete;
  LocalRunner& operator=(const LocalRunner&) = delete;

  Result<Measured> run() {
    if (memory_ == nullptr) return Error(Errc::too_large, "not enough memory for this size and queue depth");
    if (const int error = io_uring_queue_init(workload_.depth, &ring_, 0); error < 0) {
      return error_from_errno(-error, "io_uring");
    }
    ready_ = true;
    Measured measured;
    const Time start = clock_.now();
    const Time end = start + nanoseconds(static_cast<int64_t>(workload_.seconds * 1e9));
    const int64_t cpu = srpc::tools::process_cpu_us();
    uint32_t running = workload_.depth;
    for (uint32_t slot = 0; slot < workload_.depth; ++slot) submit(slot);
    while (running > 0) {
      const int entered = io_uring_submit_and_wait(&ring_, 1);
      if (entered < 0 && entered != -EINTR) return error_from_errno(-entered, "io_uring");
      const Time now = clock_.now();
      io_uring_cqe* done = nullptr;
      while (io_uring_peek_cqe(&ring_, &done) == 0) {
        const auto slot = static_cast<uint32_t>(io_uring_cqe_get_data64(done));
        const int result = done->res;
        io_uring_cqe_seen(&ring_, done);
        if (result < 0) return error_from_errno(-result, workload_.writes ? "write" : "read");
        if (static_cast<uint32_t>(result) != workload_.size)
          return Error(Errc::io_error, "the device transferred fewer bytes than requested");
        measured.latency.record((now - began_[slot]).ns);
        if (now < end) {
          submit(slot);
        } else {
          --running;
        }
      }
    }
    measured.seconds = (clock_.now() - start).seconds();
    measured.cpu_us = static_cast<double>(srpc::tools::process_cpu_us() - cpu);
    return measured;
  }

 private:
  void submit(uint32_t slot) {
    io_uring_sqe* entry = io_uring_get_sqe(&ring_);
    std::byte* const memory = memory_.get() + size_t{slot} * workload_.size;
    const uint64_t offset =
        (workload_.sequential ? next_place_++ % places_ : random_.below(places_)) * workload_.step();
    if (workload_.writes) {
      io_uring_prep_write(entry, file_.get(), memory, workload_.size, offset);
      entry->rw_flags = RWF_DSYNC;
    } else {
      io_uring_prep_read(entry, file_.get(), memory, workload_.size, offset);
    }
    io_uring_sqe_set_data64(entry, slot);
    began_[slot] = clock_.now();
  }

  Fd file_;
  const Workload& workload_;
  const uint64_t places_;
  std::unique_ptr<std::byte, Free> memory_;
  std::vector<Time> began_;
  SeededRng random_;
  uint64_t next_place_ = 0;
  const SystemClock clock_;
  io_uring ring_{};
  bool ready_ = false;
};

}  // namespace

Result<Measured> run_local(const std::string& device, const Workload& workload) {
  Fd file(open(device.c_str(), (workload.writes ? O_RDWR : O_RDONLY) | O_DIRECT | O_CLOEXEC));
  if (!file) return error_from_errno(errno, "open " + device);
  const off_t end = lseek(file.get(), 0, SEEK_END);
  if (end < 0) return error_from_errno(errno, "size of " + device);
  const uint64_t places = workload.places(static_cast<uint64_t>(end));
  if (places == 0) return Error(Errc::invalid_argument, fmt::format("{} is smaller than one operation", device));
  return LocalRunner(std::move(file), places, workload).run();
}

}  // namespace cairn::bench
