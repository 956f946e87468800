// MODE SENSE and MODE SELECT (SPC-4 section 7.5, SBC-3 section 6.5).
//
//   header (4 or 8 bytes) │ block descriptor (none, 8 or 16) │ page: code, length, fields │ page …
//
// Nothing can be changed: a page is the unit's, so all gateways would have to agree on it, and there is no cache to
// switch on. MODE SELECT therefore only compares; initiators send it also to set what is set already.
#include <algorithm>
#include <array>
#include <optional>
#include <span>
#include <vector>

#include "gateway/iscsi/scsi/command.h"

namespace cairn::scsi {
namespace {

constexpr Sense kNothingSaved{.key = SenseKey::illegal_request, .code = 0x3900};
enum class PageControl : uint8_t { current, changeable, defaults, saved };

struct ModePage {
  uint8_t code;
  std::array<uint8_t, 18> bytes;
  uint8_t size;
  // Bit i: bytes[i] continues the field before it. Sense data points at a field's first byte.
  uint32_t continued;
};
constexpr std::array<ModePage, 4> kModePages = {{
    // Read-write error recovery: bad blocks are rewritten.
    {0x01, {0x80}, 10, 0b10'0000'0000},
    // Caching: no volatile cache.
    {0x08, {0}, 18, 0b11'0010'0010'1010'1000},
    // Control: a task set for each nexus, in any order; fixed sense.
    {0x0a, {0x20, 0x10, 0, 0, 0, 0, 0xff, 0xff}, 10, 0b10'1010'0000},
    // Informational exceptions: none are reported.
    {0x1c, {0x08, 0}, 10, 0b11'1011'1000},
}};
constexpr uint8_t kSoftwareWriteProtect = 0x08;  // byte 4 of the control page

std::array<uint8_t, 18> fields_of(const ModePage& page, PageControl control, bool read_only) {
  auto bytes = page.bytes;
  if (control == PageControl::changeable) bytes = {};
  if (control == PageControl::current && page.code == 0x0a && read_only) bytes[2] = kSoftwareWriteProtect;
  return bytes;
}

void put_page(Parameters& out, const ModePage& page, PageControl control, bool read_only) {
  const auto bytes = fields_of(page, control, read_only);
  out.u8(page.code).u8(page.size).bytes(std::span(bytes).first(page.size));
}

// The descriptor at `at`, all of which is in the list.
std::optional<Sense> check_block_descriptor(std::span<const uint8_t> list, size_t at, bool long_lba,
                                            const block::VolumeInfo& info) {
  const uint64_t most = long_lba ? UINT64_MAX : UINT32_MAX;
  const uint64_t blocks = long_lba ? load_be<8>(list, at) : load_be<4>(list, at);
  // None means "as it is", and all ones "as many as there can be".
  if (blocks != 0 && blocks != most && blocks != info.blocks()) return invalid_parameter(at);
  const size_t length_at = at + (long_lba ? 12 : 5);
  const uint32_t length = long_lba ? load_be<4>(list, length_at) : load_be<4>(list, at + 4) & 0xffffff;
  if (length != info.block_bytes) return invalid_parameter(length_at);
  return std::nullopt;
}

// From `at` to the end of the list.
std::optional<Sense> check_pages(std::span<const uint8_t> list, size_t at, bool read_only) {
  while (at < list.size()) {
    if (list.size() - at < 2) return kParameterListLength;
    // Without PS, which is reserved here; with SPF, since there are no subpages.
    const auto page = std::ranges::find(kModePages, list[at] & 0x7f, &ModePage::code);
    if (page == kModePages.end()) return invalid_parameter(at);
    if (list[at + 1] != page->size) return invalid_parameter(at + 1);
    at += 2;
    if (list.size() - at < page->size) return kParameterListLength;
    const auto current = fields_of(*page, PageControl::current, read_only);
    size_t field = 0;
    for (size_t i = 0; i < page->size; ++i) {
      if ((page->continued >> i & 1) == 0) field = i;
      if (list[at + i] != current[i]) return invalid_parameter(at + field);
    }
    at += page->size;
  }
  return std::nullopt;
}

}  // namespace

Task<Reply> mode_sense(Call& call) {
  const Cdb& cdb = call.cdb;
  const bool is_long = cdb.opcode() == 0x5a;
  const auto control = static_cast<PageControl>(cdb.u8(2) >> 6);
  const uint8_t code = cdb.u8(2) & 0x3f;
  const uint8_t subpage = cdb.u8(3);
  constexpr uint8_t kAll = 0x3f;
  if (control == PageControl::saved) co_return kNothingSaved;
  if (subpage != 0 && subpage != 0xff) co_return invalid_field(3);
  if (code != kAll && std::ranges::find(kModePages, code, &ModePage::code) == kModePages.end())
    co_return invalid_field(2);

  const block::VolumeInfo& info = call.volume->info();
  const unsigned device_specific = 0x10 | (info.read_only ? 0x80 : 0);  // DPO and FUA are understood
  const bool with_blocks = (cdb.u8(1) & 0x08) == 0;
  const bool long_lba = is_long && (cdb.u8(1) & 0x10) != 0;
  const unsigned block_bytes = !with_blocks ? 0 : long_lba ? 16 : 8;
  Parameters out;
  if (is_long) {
    out.u16(0).u8(0).u8(device_specific).u8(long_lba ? 1 : 0).u8(0).u16(block_bytes);
  } else {
    out.u8(0).u8(0).u8(device_specific).u8(block_bytes);
  }
  if (block_bytes == 16) out.u64(info.blocks()).u32(0).u32(info.block_bytes);
  if (block_bytes == 8) {
    out.u32(static_cast<uint32_t>(std::min<uint64_t>(info.blocks(), UINT32_MAX))).u32(info.block_bytes);
  }
  for (const ModePage& page : kModePages) {
    if (code == kAll || code == page.code) put_page(out, page, control, info.read_only);
  }
  if (is_long) {
    out.set_length_u16(0);
  } else {
    out.set_length_u8(0);
  }
  co_return Reply(std::move(out), is_long ? cdb.u16(7) : cdb.u8(4));
}

Task<Reply> mode_select(Call& call) {
  const bool is_long = call.cdb.opcode() == 0x55;
  const bool page_format = (call.cdb.u8(1) & 0x10) != 0;
  if ((call.cdb.u8(1) & 0x01) != 0) co_return invalid_field(1);  // SP: nothing is saved
  if (call.data_out.empty()) co_return Reply();
  std::vector<uint8_t> list(call.data_out.size());
  call.data_out.copy_metadata_to(std::as_writable_bytes(std::span(list)));

  // The header's own length, WP and DPOFUA mean nothing here, and some initiators leave them as they were sensed.
  const size_t header_bytes = is_long ? 8 : 4;
  if (list.size() < header_bytes) co_return kParameterListLength;
  const size_t medium_type_at = is_long ? 2 : 1;
  if (list[medium_type_at] != 0) co_return invalid_parameter(medium_type_at);
  const size_t length_at = is_long ? 6 : 3;
  const size_t descriptor_bytes = is_long ? load_be<2>(list, length_at) : list[length_at];
  if (descriptor_bytes > list.size() - header_bytes) co_return kParameterListLength;

  const block::VolumeInfo& info = call.volume->info();
  if (descriptor_bytes > 0) {
    const bool long_lba = is_long && (list[4] & 0x01) != 0;
    if (descriptor_bytes != (long_lba ? 16 : 8)) co_return invalid_parameter(length_at);
    if (const auto failure = check_block_descriptor(list, header_bytes, long_lba, info)) co_return *failure;
  }
  const size_t pages_at = header_bytes + descriptor_bytes;
  // Without PF the rest is in the vendor's own format, and we have none.
  if (!page_format && pages_at < list.size()) co_return invalid_field(1);
  if (const auto failure = check_pages(list, pages_at, info.read_only)) co_return *failure;
  co_return Reply();
}

}  // namespace cairn::scsi
