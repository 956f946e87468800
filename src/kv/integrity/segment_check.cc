#include "kv/integrity/segment_check.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"

namespace cairn::kv {
namespace {

// Consecutive pages of a list of extents. Unreadable ones are zero.
struct PageRun {
  PageRun(RawDevice& device, const DeviceExtents& its_extents, uint64_t its_start, uint64_t bytes)
      : extents(its_extents), start(its_start), pages(bytes) {
    if (read_extents(device, extents, start, pages.span())) return;
    for (size_t i = 0; i < count(); ++i) {
      const std::span<char> out = pages.span().subspan(i * kDevicePageBytes, kDevicePageBytes);
      unreadable[i] = !device.read(device_offset(i), out);
      if (unreadable[i]) std::ranges::fill(out, '\0');
    }
  }

  size_t count() const { return pages.span().size() / kDevicePageBytes; }
  bool is_dead() const { return unreadable.count() == count(); }
  char* at(size_t page) const { return &pages.span()[page * kDevicePageBytes]; }
  std::string_view view(size_t page) const { return {at(page), kDevicePageBytes}; }
  uint64_t device_offset(size_t page) const {
    uint64_t skip = start + page * kDevicePageBytes;
    auto extent = extents.begin();
    for (; skip >= extent->length; ++extent) skip -= extent->length;
    return extent->offset + skip;
  }

  const DeviceExtents& extents;
  uint64_t start;
  PageBuffer pages;
  std::bitset<kSegmentPages> unreadable;
};

// Tells a failed device from bad sectors that cover a whole segment.
bool reads_elsewhere(RawDevice& device) {
  return device.read(TableRoot::kSlots[0][0], PageBuffer(kDevicePageBytes).span()).has_value();
}

// Empty if the page of CRCs is corrupt, and so is the data from which it could be computed again.
PageCrcs expected_crcs(const Redundancy& redundancy, uint64_t segment, const PageRun& spare, const PageCrcs& actual) {
  if (redundancy.kind == Redundancy::Kind::mirror) {
    const auto crcs = std::span(redundancy.crcs).subspan(segment * kSegmentPages, actual.size());
    return {crcs.begin(), crcs.end()};
  }
  PageCrcs stored = decode_crc_page(spare.view(0), redundancy.crcs[segment]);
  return stored.empty() ? decode_crc_page(encode_crc_page(actual), redundancy.crcs[segment]) : stored;
}

std::string reconstruct_page(Redundancy::Kind kind, const PageRun& data, const PageRun& spare, size_t page) {
  std::string out(kDevicePageBytes, '\xff');
  if (kind == Redundancy::Kind::mirror) {
    xor_page(out.data(), spare.at(page));
    return out;
  }
  xor_page(out.data(), spare.at(1 + page % kParityPages));
  for (size_t other = page % kParityPages; other < data.count(); other += kParityPages) {
    if (other != page) xor_page(out.data(), data.at(other));
  }
  return out;
}

}  // namespace

Result<CheckedSegment> check_segment(RawDevice& device, const FileEntry& file, uint64_t segment) {
  const Error dead(Errc::io_error, "the device fails all reads of its metadata store");
  const Redundancy& redundancy = file.redundancy;
  const uint64_t start = segment * kSegmentBytes;
  ASSERT(start < file.bytes_in_extents());
  const uint64_t bytes = std::min(kSegmentBytes, file.bytes_in_extents() - start);
  PageRun data(device, file.extents, start, bytes);
  if (!redundancy.covers(segment)) {
    if (data.is_dead() && !reads_elsewhere(device)) return dead;
    return CheckedSegment{.data = std::move(data.pages), .lost = data.unreadable};
  }
  const PageRun spare(device, redundancy.extents, redundancy_bytes(redundancy.kind, start),
                      redundancy_bytes(redundancy.kind, bytes));
  if (data.is_dead() && spare.is_dead() && !reads_elsewhere(device)) return dead;

  const PageCrcs actual = crcs_of_pages(data.pages.view());
  const PageCrcs expected = expected_crcs(redundancy, segment, spare, actual);
  std::bitset<kSegmentPages> lost;
  std::vector<CheckedSegment::Repair> repairs;
  for (size_t i = 0; i < data.count(); ++i) {
    lost[i] = expected.empty();
    if (lost[i] || (actual[i] == expected[i] && !data.unreadable[i])) continue;
    std::string page = reconstruct_page(redundancy.kind, data, spare, i);
    lost[i] = crc32c(page.data(), page.size()) != expected[i];
    if (lost[i]) continue;
    page.copy(data.at(i), page.size());
    repairs.push_back({data.device_offset(i), std::move(page)});
  }
  // While a page is lost, the redundancy stays as it is: the damage may be temporary.
  if (lost.none()) {
    const std::string wanted = RedundancyBuilder(redundancy.kind).add(data.pages.view(), true);
    ASSERT(wanted.size() == spare.pages.span().size());
    for (size_t i = 0; i < spare.count(); ++i) {
      const std::string_view page = std::string_view(wanted).substr(i * kDevicePageBytes, kDevicePageBytes);
      if (spare.unreadable[i] || page != spare.view(i)) repairs.push_back({spare.device_offset(i), std::string(page)});
    }
  }
  return CheckedSegment{.data = std::move(data.pages), .lost = lost, .repairs = std::move(repairs)};
}

}  // namespace cairn::kv
