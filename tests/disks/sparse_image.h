// SparseImage: the content of a disk of any size, in one unnamed file that holds only the blocks that were written.
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>

namespace cairn::testing {

class SparseImage {
 public:
  explicit SparseImage(const std::string& folder) : fd_(::open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) {}
  SparseImage(const SparseImage&) = delete;
  SparseImage& operator=(const SparseImage&) = delete;
  ~SparseImage() { ::close(fd_); }

  // False: see errno. `out` holds zeroes.
  bool read(uint64_t offset, std::span<char> out) const {
    for (size_t length = 0; !out.empty(); offset += length, out = out.subspan(length)) {
      length = std::min(out.size(), kBlockBytes - offset % kBlockBytes);
      const auto block = places_.find(offset / kBlockBytes);
      if (block != places_.end() && ::pread(fd_, out.data(), length, position(block->second, offset)) < 0) return false;
    }
    return true;
  }

  bool write(uint64_t offset, std::span<const char> data) {
    for (size_t length = 0; !data.empty(); offset += length, data = data.subspan(length)) {
      length = std::min(data.size(), kBlockBytes - offset % kBlockBytes);
      if (!places_.contains(offset / kBlockBytes) && is_zero(data.first(length))) continue;
      const uint64_t place = places_.try_emplace(offset / kBlockBytes, places_.size()).first->second;
      if (::pwrite(fd_, data.data(), length, position(place, offset)) != static_cast<ssize_t>(length)) return false;
    }
    return true;
  }

 private:
  static constexpr uint64_t kBlockBytes = 1 << 20;

  static bool is_zero(std::span<const char> data) {
    return data[0] == 0 && std::equal(data.begin() + 1, data.end(), data.begin());
  }
  static off_t position(uint64_t place, uint64_t offset) {
    return static_cast<off_t>(place * kBlockBytes + offset % kBlockBytes);
  }

  const int fd_;
  std::unordered_map<uint64_t, uint64_t> places_;  // of the disk's blocks in the file
};

}  // namespace cairn::testing
