// The readers and writers of DeviceFiles.
#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "kv/device_files.h"

namespace cairn::kv {
namespace {

constexpr size_t kFileWriteBytes = size_t{1} << 20;

void append_merged(DeviceExtents& extents, const DeviceExtents& more) {
  for (const DeviceExtent& extent : more) {
    if (!extents.empty() && extents.back().end() == extent.offset) {
      extents.back().length += extent.length;
    } else {
      extents.push_back(extent);
    }
  }
}

void drop_front(DeviceExtents& extents, uint64_t bytes) {
  auto first = extents.begin();
  for (; first != extents.end() && bytes >= first->length; ++first) bytes -= first->length;
  extents.erase(extents.begin(), first);
  if (bytes > 0) extents.front() = {extents.front().offset + bytes, extents.front().length - bytes};
}

}  // namespace

DeviceFiles::Reader::Reader(DeviceFiles& files, std::shared_ptr<File> file, FileEntry entry)
    : files_(files), file_(std::move(file)), entry_(std::move(entry)) {
  uint64_t start = 0;
  for (const DeviceExtent& extent : entry_.extents) {
    starts_.push_back(start);
    start += extent.length;
  }
}

Result<size_t> DeviceFiles::Reader::read(uint64_t offset, std::span<char> out) const {
  if (offset >= entry_.size || out.empty()) return size_t{0};
  const uint64_t end = offset + std::min<uint64_t>(out.size(), entry_.size - offset);
  const uint64_t tail_start = entry_.bytes_in_extents();
  if (offset < tail_start) {
    const uint64_t stop = std::min(end, tail_start);
    const uint64_t first_page = offset / kDevicePageBytes * kDevicePageBytes;
    const auto index = static_cast<size_t>(std::ranges::upper_bound(starts_, first_page) - starts_.begin()) - 1;
    const PageBuffer pages(stop - first_page);
    TRY(read_extents(files_.device_, std::span(entry_.extents).subspan(index), first_page - starts_[index],
                     pages.span()));
    std::memcpy(out.data(), pages.span().data() + (offset - first_page), stop - offset);
  }
  if (end > tail_start) {
    const uint64_t from = std::max(offset, tail_start);
    std::memcpy(out.data() + (from - offset), entry_.tail.data() + (from - tail_start), end - from);
  }
  return end - offset;
}

Result<void> DeviceFiles::Writer::append(std::string_view bytes) {
  ASSERT(!closed_);
  while (!bytes.empty()) {
    const std::string_view piece = bytes.substr(0, kFileWriteBytes - buffer_.size());
    buffer_ += piece;
    bytes.remove_prefix(piece.size());
    if (buffer_.size() == kFileWriteBytes) TRY(write_out(kFileWriteBytes));
  }
  return {};
}

Result<void> DeviceFiles::Writer::write_out(size_t bytes) {
  if (bytes == 0) return {};
  TRY(files_.health());
  const PageBuffer pages = PageBuffer::copy_of(std::string_view(buffer_).substr(0, bytes));
  if (const uint64_t room = total_bytes(room_); room < pages.span().size()) {
    TRY(const DeviceExtents more, files_.allocate(pages.span().size() - room, priority_));
    append_merged(room_, more);
    const std::lock_guard lock(files_.mutex_);
    append_merged(file_->entry.extents, more);
  }
  if (Result<void> written = write_extents(files_.device_, room_, 0, pages.span()); !written) {
    return files_.fail(std::move(written).error());
  }
  drop_front(room_, pages.span().size());
  buffer_.erase(0, bytes);
  written_bytes_ += bytes;
  return {};
}

bool DeviceFiles::Writer::publish() {
  ASSERT(buffer_.size() < kDevicePageBytes);
  const std::lock_guard lock(files_.mutex_);
  files_.changed_ |= file_->entry.size != size() || file_->entry.tail != buffer_;
  file_->entry.size = size();
  file_->entry.tail = buffer_;
  return file_->committed;
}

Result<void> DeviceFiles::Writer::sync() {
  TRY(write_out(buffer_.size() / kDevicePageBytes * kDevicePageBytes));
  return publish() ? files_.commit() : files_.health();
}

Result<void> DeviceFiles::Writer::close() {
  closed_ = true;
  TRY(write_out(buffer_.size()));
  publish();
  return {};
}

}  // namespace cairn::kv
