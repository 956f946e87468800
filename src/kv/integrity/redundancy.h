// Checksums and redundancy of a file on a device. A file is cut into segments of 256 pages, and each has its redundancy
// in extents apart from the data.
//
//   kind     in the file table            redundancy of a segment                 survives
//   mirror   the CRC of each page         a copy of each page                     any damage to one copy of a page
//   parity   the CRC of each CRC page     a page of CRCs, and 16 parity pages     any run of up to 16 pages
//
// Parity page j covers the data pages j, j + 16, j + 32, ... Copies and parity are inverted, so that a device that
// deduplicates can't store a page and its copy in the same place.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "kv/extent_set.h"
#include "kv/raw_device.h"

namespace cairn::kv {

inline constexpr uint64_t kSegmentPages = 256;
inline constexpr uint64_t kSegmentBytes = kSegmentPages * kDevicePageBytes;
inline constexpr uint64_t kParityPages = 16;

using PageCrcs = std::vector<uint32_t>;

struct Redundancy {
  enum class Kind : uint8_t { none, mirror, parity };

  Kind kind = Kind::none;
  std::vector<uint32_t> crcs{};
  DeviceExtents extents{};

  // False for the last segment of a parity file that was never closed.
  bool covers(uint64_t segment) const { return kind == Kind::mirror || segment < crcs.size(); }
  // Whether it has the checksums and the space that so many bytes of data need.
  bool fits(uint64_t data_bytes) const;
};

uint64_t redundancy_bytes(Redundancy::Kind kind, uint64_t data_bytes);

PageCrcs crcs_of_pages(std::string_view pages);
std::string encode_crc_page(const PageCrcs& crcs);
// Empty unless the page matches `crc`. Otherwise it has kSegmentPages entries.
PageCrcs decode_crc_page(std::string_view page, uint32_t crc);
void xor_page(char* into, const char* from);

// Computes the redundancy of a file from its pages, in order.
class RedundancyBuilder {
 public:
  explicit RedundancyBuilder(Redundancy::Kind kind) : kind_(kind) {}

  // Returns the pages to append to the redundancy. `last`: the file ends with these.
  std::string add(std::string_view pages, bool last);
  Redundancy::Kind kind() const { return kind_; }
  // For the file table; they cover what add() has returned.
  const std::vector<uint32_t>& crcs() const { return crcs_; }

 private:
  std::string end_segment();

  Redundancy::Kind kind_;
  std::vector<uint32_t> crcs_;
  PageCrcs segment_crcs_;
  std::string parity_;
};

}  // namespace cairn::kv
