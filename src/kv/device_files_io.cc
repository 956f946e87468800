// The readers and writers of DeviceFiles.
#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "kv/device_files.h"

namespace cairn::kv {
namespace {

constexpr size_t kFileWriteBytes = kSegmentBytes;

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

bool DeviceFiles::Reader::matches_checksums(uint64_t offset, std::string_view pages) const {
  const Redundancy& redundancy = current_entry().redundancy;
  const uint64_t segment = offset / kSegmentBytes;
  if (!redundancy.covers(segment)) return true;
  const PageCrcs actual = crcs_of_pages(pages);
  const uint64_t first = offset / kDevicePageBytes;
  if (redundancy.kind == Redundancy::Kind::mirror) {
    return std::ranges::equal(actual, std::span(redundancy.crcs).subspan(first, actual.size()));
  }
  std::shared_ptr<const PageCrcs> expected = files_.crc_cache_.find(redundancy.crcs[segment]);
  if (expected == nullptr) {
    const PageBuffer page(kDevicePageBytes);
    const uint64_t at = redundancy_bytes(redundancy.kind, segment * kSegmentBytes);
    if (!read_extents(files_.device_, redundancy.extents, at, page.span())) return false;
    expected = std::make_shared<PageCrcs>(decode_crc_page(page.view(), redundancy.crcs[segment]));
    if (expected->empty()) return false;
    files_.crc_cache_.insert(redundancy.crcs[segment], expected);
  }
  return std::ranges::equal(actual, std::span(*expected).subspan(first % kSegmentPages, actual.size()));
}

Result<void> DeviceFiles::Reader::read_pages(uint64_t offset, std::span<char> out, OnLoss on_loss) const {
  const auto index = static_cast<size_t>(std::ranges::upper_bound(starts_, offset) - starts_.begin()) - 1;
  if (read_extents(files_.device_, std::span(entry_.extents).subspan(index), offset - starts_[index], out) &&
      matches_checksums(offset, {out.data(), out.size()})) {
    return {};
  }
  TRY(const CheckedSegment segment, files_.repair_segment(*file_, current_entry(), offset / kSegmentBytes));
  const uint64_t start = offset % kSegmentBytes;
  for (uint64_t at = start; at < start + out.size() && on_loss == OnLoss::fail; at += kDevicePageBytes) {
    if (segment.lost[at / kDevicePageBytes]) return Error(Errc::corrupt, "a page of metadata is corrupt beyond repair");
  }
  segment.data.view().copy(out.data(), out.size(), start);
  return {};
}

Result<size_t> DeviceFiles::Reader::read(uint64_t offset, std::span<char> out, OnLoss on_loss) const {
  if (offset >= entry_.size || out.empty()) return size_t{0};
  const uint64_t end = offset + std::min<uint64_t>(out.size(), entry_.size - offset);
  const uint64_t tail_start = entry_.bytes_in_extents();
  if (offset < tail_start) {
    const uint64_t stop = std::min(end, tail_start);
    const uint64_t first_page = offset / kDevicePageBytes * kDevicePageBytes;
    const PageBuffer pages(stop - first_page);
    for (uint64_t at = first_page; at < stop;) {
      const uint64_t bytes = std::min(round_up_to_pages(stop) - at, kSegmentBytes - at % kSegmentBytes);
      TRY(read_pages(at, pages.span().subspan(at - first_page, bytes), on_loss));
      at += bytes;
    }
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

Result<void> DeviceFiles::Writer::make_room(DeviceExtents& room, DeviceExtents& of_file, uint64_t bytes, SpaceEnd end) {
  if (total_bytes(room) >= bytes) return {};
  TRY(const DeviceExtents more, files_.allocate(bytes - total_bytes(room), priority_, end));
  append_merged(room, more);
  const std::lock_guard lock(files_.mutex_);
  append_merged(of_file, more);
  return {};
}

Result<void> DeviceFiles::Writer::write_out(size_t bytes) {
  // Closing writes the parity of the last segment, even if no data is left.
  if (bytes == 0 && !(closed_ && redundancy_)) return {};
  TRY(files_.health());
  if (!redundancy_) {
    // Only a mirror can grow page by page, as a manifest does. A table is synced once, so `bytes` tells a small one.
    const bool is_table = priority_ != SpacePriority::small_file;
    redundancy_.emplace(is_table ? files_.redundancy_for_table(bytes) : Redundancy::Kind::mirror);
  }
  const PageBuffer pages = PageBuffer::copy_of(std::string_view(buffer_).substr(0, bytes));
  // Both before anything changes, so that a call that finds no space can be repeated.
  TRY(make_room(room_, file_->entry.extents, pages.span().size(), SpaceEnd::low));
  TRY(make_room(redundancy_room_, file_->entry.redundancy.extents,
                redundancy_bytes(redundancy_->kind(), written_bytes_ + bytes) - redundancy_bytes_, SpaceEnd::high));
  const PageBuffer spare = PageBuffer::copy_of(redundancy_->add(pages.view(), closed_));
  Result<void> written = write_extents(files_.device_, room_, 0, pages.span());
  if (written) written = write_extents(files_.device_, redundancy_room_, 0, spare.span());
  if (!written) return files_.fail(std::move(written).error());
  drop_front(room_, pages.span().size());
  drop_front(redundancy_room_, spare.span().size());
  redundancy_bytes_ += spare.span().size();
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
  if (redundancy_) {
    Redundancy& redundancy = file_->entry.redundancy;
    files_.changed_ |= redundancy.crcs.size() != redundancy_->crcs().size();
    redundancy.kind = redundancy_->kind();
    redundancy.crcs = redundancy_->crcs();
  }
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
