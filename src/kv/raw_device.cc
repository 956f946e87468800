#include "kv/raw_device.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "base/assert.h"

namespace cairn::kv {
namespace {

// Never no_space, even from a sparse file: what a failed write left on the device is unknown.
Error device_error(std::string_view operation, int errno_value) {
  return {Errc::io_error, fmt::format("{} failed: {}", operation, std::generic_category().message(errno_value))};
}

template <typename Byte, typename Transfer>
Result<void> transfer_all(std::string_view operation, uint64_t offset, std::span<Byte> bytes, Transfer transfer) {
  while (!bytes.empty()) {
    const ssize_t n = transfer(bytes, static_cast<off_t>(offset));
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return device_error(operation, n == 0 ? ENXIO : errno);
    offset += static_cast<uint64_t>(n);
    bytes = bytes.subspan(static_cast<size_t>(n));
  }
  return {};
}

template <typename Byte, typename Transfer>
Result<void> for_each_piece(std::span<const DeviceExtent> extents, uint64_t skip, std::span<Byte> bytes,
                            Transfer transfer) {
  for (size_t i = 0; !bytes.empty(); ++i) {
    ASSERT(i < extents.size());
    if (skip >= extents[i].length) {
      skip -= extents[i].length;
      continue;
    }
    const size_t length = std::min<uint64_t>(bytes.size(), extents[i].length - skip);
    TRY(transfer(extents[i].offset + skip, bytes.first(length)));
    bytes = bytes.subspan(length);
    skip = 0;
  }
  return {};
}

}  // namespace

PageBuffer PageBuffer::copy_of(std::string_view content) {
  PageBuffer buffer(content.size());
  std::fill(std::ranges::copy(content, buffer.span().begin()).out, buffer.span().end(), '\0');
  return buffer;
}

Result<void> read_extents(RawDevice& device, std::span<const DeviceExtent> extents, uint64_t skip,
                          std::span<char> out) {
  return for_each_piece(extents, skip, out, [&](uint64_t at, std::span<char> piece) { return device.read(at, piece); });
}

Result<void> write_extents(RawDevice& device, std::span<const DeviceExtent> extents, uint64_t skip,
                           std::span<const char> bytes) {
  return for_each_piece(extents, skip, bytes,
                        [&](uint64_t at, std::span<const char> piece) { return device.write(at, piece); });
}

Result<void> PosixDevice::read(uint64_t offset, std::span<char> out) {
  return transfer_all("a read", offset, out,
                      [this](std::span<char> rest, off_t at) { return ::pread(fd_, rest.data(), rest.size(), at); });
}

Result<void> PosixDevice::write(uint64_t offset, std::span<const char> bytes) {
  return transfer_all("a write", offset, bytes, [this](std::span<const char> rest, off_t at) {
    return ::pwrite(fd_, rest.data(), rest.size(), at);
  });
}

Result<void> PosixDevice::flush() {
  if (::fdatasync(fd_) != 0) return device_error("a flush", errno);
  return {};
}

}  // namespace cairn::kv
