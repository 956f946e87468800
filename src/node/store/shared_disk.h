// SharedDisk: a device as its metadata store's threads use it, beside the reactors' rings.
#pragma once

#include <mutex>
#include <set>

#include "base/time.h"
#include "engine/disk_file.h"
#include "engine/disk_queue.h"
#include "kv/raw_device.h"

namespace cairn::node {

class SharedDisk final : public kv::PosixDevice {
 public:
  explicit SharedDisk(const engine::DiskFile& disk) : PosixDevice(disk.fd()), disk_(disk) {}

  Result<void> read(uint64_t offset, std::span<char> out) override {
    return timed({.op = Op::read, .length = out.size()}, [&] { return PosixDevice::read(offset, out); });
  }
  Result<void> write(uint64_t offset, std::span<const char> bytes) override {
    return timed({.op = Op::write, .length = bytes.size()}, [&] { return PosixDevice::write(offset, bytes); });
  }
  // The kernel reports a failed flush to only one of the threads that share a descriptor.
  Result<void> flush() override {
    Result<void> flushed = timed({.op = Op::flush}, [this] { return PosixDevice::flush(); });
    if (!flushed) disk_.set_flush_failed();
    if (flushed && disk_.flush_failed()) return Error(Errc::io_error, "an earlier flush failed");
    return flushed;
  }

  // When the oldest request in flight began, or never. Does not wait for I/O.
  Time oldest_request() const {
    const std::lock_guard lock(mutex_);
    return in_flight_.empty() ? Time::never() : *in_flight_.begin();
  }

 private:
  using Op = engine::IoRequest::Op;

  // The store has few threads, so its requests need not wait in the queue of a slow disk. They do take room there.
  template <typename Request>
  Result<void> timed(const engine::IoRequest& description, Request request) {
    std::unique_lock lock(mutex_);
    const auto entry = in_flight_.insert(clock_.now());
    lock.unlock();
    engine::DiskQueue& queue = disk_.queue();
    const bool is_slow = queue.speed().is_slow();
    if (is_slow) queue.add_in_flight(description, clock_.now());
    Result<void> result = request();
    if (is_slow) (void)queue.complete(description, nullptr, clock_.now());
    lock.lock();
    in_flight_.erase(entry);
    return result;
  }

  const engine::DiskFile& disk_;
  SystemClock clock_;
  mutable std::mutex mutex_;
  std::multiset<Time> in_flight_;
};

}  // namespace cairn::node
