// The part of DeviceFiles that finds corruption and repairs it.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "kv/device_files.h"

namespace cairn::kv {

Result<CheckedSegment> DeviceFiles::repair_segment(File& file, const FileEntry& entry, uint64_t segment) {
  const std::lock_guard repairing(repair_mutex_);
  Result<CheckedSegment> checked = check_segment(device_, entry, segment);
  FileDamage left;
  if (checked) {
    left = {.lost_pages = checked->lost.count(), .unrepaired_pages = checked->repairs.size()};
  } else {
    const uint64_t bytes = std::min(kSegmentBytes, entry.bytes_in_extents() - segment * kSegmentBytes);
    left.lost_pages = round_up_to_pages(bytes) / kDevicePageBytes;
  }
  if (left.unrepaired_pages > 0 && !options_.read_only && write_repairs(*checked)) {
    // A device may accept the write and still fail the read.
    if (const auto again = check_segment(device_, entry, segment)) {
      left.unrepaired_pages = std::min(left.unrepaired_pages, again->repairs.size());
    }
    count_repairs(checked->repairs.size() - left.unrepaired_pages, "a file of the metadata store");
  }
  const std::lock_guard lock(mutex_);
  file.damage.erase(segment);
  if (left.pages() > 0) file.damage[segment] = left;
  return checked;
}

// In place: a torn write can't make a corrupt page worse, and the caller's reference keeps the space from being reused.
Result<void> DeviceFiles::write_repairs(const CheckedSegment& segment) {
  TRY(health());
  Result<void> written;
  for (const auto& [offset, page] : segment.repairs) {
    if (written) written = device_.write(offset, PageBuffer::copy_of(page).span());
  }
  if (written) written = device_.flush();
  if (!written) return fail(std::move(written).error());
  return {};
}

void DeviceFiles::count_repairs(uint64_t pages, std::string_view where) {
  if (pages == 0) return;
  repaired_pages_ += pages;
  LOG(warn, "device {}: repaired {} corrupt pages in {}", options_.device.to_string().substr(0, 8), pages, where);
}

void DeviceFiles::Reader::scrub(uint64_t segment) const {
  (void)files_.repair_segment(*file_, current_entry(), segment);
}

void DeviceFiles::scrub_table() {
  const std::lock_guard committing(commit_mutex_);
  if (root_.generation == 0) return;
  const uint64_t found = count_bad_copies(device_, root_);
  uint64_t left = found;
  // Each commit replaces both copies of the table, and one of the two pairs of roots.
  for (int commits = 0; commits < 2 && left > 0; ++commits) {
    {
      const std::lock_guard lock(mutex_);
      changed_ = true;
    }
    if (!commit_once()) break;
    left = std::min(found, count_bad_copies(device_, root_));
  }
  count_repairs(found - left, "the file table");
  const std::lock_guard lock(mutex_);
  bad_table_copies_ = left;
}

std::map<std::string, FileDamage> DeviceFiles::damage() const {
  const std::lock_guard lock(mutex_);
  std::map<std::string, FileDamage> all;
  if (bad_table_copies_ > 0) all["the file table"].unrepaired_pages = bad_table_copies_;
  for (const auto& [name, file] : files_) {
    for (const auto& [segment, damage] : file->damage) {
      all[name].lost_pages += damage.lost_pages;
      all[name].unrepaired_pages += damage.unrepaired_pages;
    }
  }
  return all;
}

std::vector<std::string> DeviceFiles::unprotected() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> names;
  for (const auto& [name, file] : files_) {
    if (file->entry.bytes_in_extents() > 0 && file->entry.redundancy.kind == Redundancy::Kind::none) {
      names.push_back(name);
    }
  }
  return names;
}

// Mirrors survive more than parity does, and cost little while the store is smaller than its reserve.
Redundancy::Kind DeviceFiles::redundancy_for_table(uint64_t bytes) const {
  const bool is_small = bytes < kSegmentBytes && usage().used_bytes < options_.reserve.flush_bytes;
  return is_small || bytes <= 2 * kExtentUnitBytes ? Redundancy::Kind::mirror : Redundancy::Kind::parity;
}

Result<void> DeviceFiles::write_redundancy(FileEntry& entry) {
  RedundancyBuilder builder(entry.redundancy.kind);
  const uint64_t size = entry.bytes_in_extents();
  for (uint64_t at = 0; at < size; at += kSegmentBytes) {
    const PageBuffer pages(std::min(kSegmentBytes, size - at));
    TRY(read_extents(device_, entry.extents, at, pages.span()));
    const PageBuffer spare = PageBuffer::copy_of(builder.add(pages.view(), true));
    auto written = write_extents(device_, entry.redundancy.extents, redundancy_bytes(builder.kind(), at), spare.span());
    if (!written) return fail(std::move(written).error());
    entry.redundancy.crcs = builder.crcs();
    // Checksums of one wrong read would later make a repair overwrite the right bytes.
    TRY(const CheckedSegment again, check_segment(device_, entry, at / kSegmentBytes));
    if (again.lost.any() || !again.repairs.empty()) return Error(Errc::corrupt, "two reads of a file differ");
  }
  return {};
}

Result<void> DeviceFiles::Reader::protect() const {
  FileEntry entry = current_entry();
  Redundancy& redundancy = entry.redundancy;
  if (redundancy.kind != Redundancy::Kind::none || entry.bytes_in_extents() == 0) return {};
  redundancy.kind = files_.redundancy_for_table(entry.bytes_in_extents());
  TRY(redundancy.extents, files_.allocate(redundancy_bytes(redundancy.kind, entry.bytes_in_extents()),
                                          SpacePriority::compaction, SpaceEnd::high));
  Result<void> written = files_.write_redundancy(entry);
  const std::lock_guard lock(files_.mutex_);
  if (written) {
    file_->entry.redundancy = std::move(redundancy);
    file_->protected_later = true;
    files_.changed_ = true;
  } else {
    files_.space_.release(redundancy.extents);
  }
  return written;
}

}  // namespace cairn::kv
