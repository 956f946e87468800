#include "kv/integrity/redundancy.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/endian.h"

namespace cairn::kv {

bool Redundancy::fits(uint64_t data_bytes) const {
  const uint64_t pages = round_up_to_pages(data_bytes) / kDevicePageBytes;
  if (kind == Kind::mirror) return crcs.size() == pages && total_bytes(extents) >= data_bytes;
  return kind == Kind::parity && crcs.size() * kSegmentPages < pages + kSegmentPages &&
         total_bytes(extents) >= redundancy_bytes(kind, std::min(data_bytes, crcs.size() * kSegmentBytes));
}

uint64_t redundancy_bytes(Redundancy::Kind kind, uint64_t data_bytes) {
  ASSERT(kind != Redundancy::Kind::none);
  const uint64_t pages = round_up_to_pages(data_bytes) / kDevicePageBytes;
  if (kind == Redundancy::Kind::mirror) return pages * kDevicePageBytes;
  const uint64_t rest = pages % kSegmentPages;
  const uint64_t of_rest = rest == 0 ? 0 : 1 + std::min(rest, kParityPages);
  return (pages / kSegmentPages * (1 + kParityPages) + of_rest) * kDevicePageBytes;
}

PageCrcs crcs_of_pages(std::string_view pages) {
  ASSERT(pages.size() % kDevicePageBytes == 0);
  PageCrcs crcs(pages.size() / kDevicePageBytes);
  for (size_t i = 0; i < crcs.size(); ++i) crcs[i] = crc32c(&pages[i * kDevicePageBytes], kDevicePageBytes);
  return crcs;
}

std::string encode_crc_page(const PageCrcs& crcs) {
  ASSERT(crcs.size() <= kSegmentPages);
  std::string page(kDevicePageBytes, '\0');
  for (size_t i = 0; i < crcs.size(); ++i) {
    const Le32 crc = crcs[i];
    std::memcpy(&page[i * sizeof crc], &crc, sizeof crc);
  }
  return page;
}

PageCrcs decode_crc_page(std::string_view page, uint32_t crc) {
  ASSERT(page.size() == kDevicePageBytes);
  if (crc32c(page.data(), page.size()) != crc) return {};
  PageCrcs crcs(kSegmentPages);
  for (size_t i = 0; i < crcs.size(); ++i) {
    Le32 stored;
    std::memcpy(&stored, &page[i * sizeof stored], sizeof stored);
    crcs[i] = stored;
  }
  return crcs;
}

void xor_page(char* into, const char* from) {
  for (size_t at = 0; at < kDevicePageBytes; at += sizeof(uint64_t)) {
    uint64_t sum = 0;
    uint64_t word = 0;
    std::memcpy(&sum, into + at, sizeof sum);
    std::memcpy(&word, from + at, sizeof word);
    sum ^= word;
    std::memcpy(into + at, &sum, sizeof sum);
  }
}

std::string RedundancyBuilder::add(std::string_view pages, bool last) {
  ASSERT(kind_ != Redundancy::Kind::none);
  const PageCrcs crcs = crcs_of_pages(pages);
  std::string out;
  if (kind_ == Redundancy::Kind::mirror) {
    crcs_.insert(crcs_.end(), crcs.begin(), crcs.end());
    out.assign(pages.size(), '\xff');
    for (size_t at = 0; at < pages.size(); at += kDevicePageBytes) xor_page(&out[at], &pages[at]);
    return out;
  }
  for (size_t i = 0; i < crcs.size(); ++i) {
    if (segment_crcs_.size() < kParityPages) parity_.append(kDevicePageBytes, '\xff');
    xor_page(&parity_[segment_crcs_.size() % kParityPages * kDevicePageBytes], &pages[i * kDevicePageBytes]);
    segment_crcs_.push_back(crcs[i]);
    if (segment_crcs_.size() == kSegmentPages) out += end_segment();
  }
  if (last && !segment_crcs_.empty()) out += end_segment();
  return out;
}

std::string RedundancyBuilder::end_segment() {
  const std::string page = encode_crc_page(std::exchange(segment_crcs_, {}));
  crcs_.push_back(crc32c(page.data(), page.size()));
  return page + std::exchange(parity_, {});
}

}  // namespace cairn::kv
