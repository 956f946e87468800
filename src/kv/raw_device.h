// RawDevice: blocking access to a device, for RocksDB's threads and the helper threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "kv/extent_set.h"

namespace cairn::kv {

inline constexpr size_t kDevicePageBytes = 4096;

constexpr uint64_t round_up_to_pages(uint64_t bytes) {
  return (bytes + kDevicePageBytes - 1) / kDevicePageBytes * kDevicePageBytes;
}

// Whole pages, aligned for direct I/O and not initialized.
class PageBuffer {
 public:
  explicit PageBuffer(size_t bytes)
      : size_(round_up_to_pages(bytes)),
        memory_(static_cast<char*>(::operator new(size_, std::align_val_t{kDevicePageBytes}))) {}
  // `content`, padded with zeroes.
  static PageBuffer copy_of(std::string_view content);

  std::span<char> span() const { return {memory_.get(), size_}; }
  std::string_view view() const { return {memory_.get(), size_}; }

 private:
  struct Free {
    void operator()(char* memory) const { ::operator delete(memory, std::align_val_t{kDevicePageBytes}); }
  };

  size_t size_;
  std::unique_ptr<char, Free> memory_;
};

// Thread-safe. Offsets, lengths and addresses are multiples of a page. Errors: io_error.
class RawDevice {
 public:
  virtual ~RawDevice() = default;

  virtual Result<void> read(uint64_t offset, std::span<char> out) = 0;
  virtual Result<void> write(uint64_t offset, std::span<const char> bytes) = 0;
  // Makes all completed writes durable.
  virtual Result<void> flush() = 0;
};

// These treat `extents` as one range, which is long enough, and begin `skip` bytes into it.
Result<void> read_extents(RawDevice& device, std::span<const DeviceExtent> extents, uint64_t skip, std::span<char> out);
Result<void> write_extents(RawDevice& device, std::span<const DeviceExtent> extents, uint64_t skip,
                           std::span<const char> bytes);

// A device behind a file descriptor, which outlives it.
class PosixDevice : public RawDevice {
 public:
  explicit PosixDevice(int fd) : fd_(fd) {}

  Result<void> read(uint64_t offset, std::span<char> out) override;
  Result<void> write(uint64_t offset, std::span<const char> bytes) override;
  Result<void> flush() override;

 private:
  const int fd_;
};

}  // namespace cairn::kv
