// MODE SENSE (SPC-4 section 7.5, SBC-3 section 6.5). Nothing can be changed, so there is no MODE SELECT.
#include <algorithm>
#include <array>

#include "gateway/iscsi/scsi/command.h"

namespace cairn::scsi {
namespace {

constexpr Sense kNothingSaved{.key = SenseKey::illegal_request, .code = 0x3900};
enum class PageControl : uint8_t { current, changeable, defaults, saved };

struct ModePage {
  uint8_t code;
  std::array<uint8_t, 18> bytes;
  uint8_t size;
};
constexpr std::array<ModePage, 4> kModePages = {{
    {0x01, {0x80}, 10},                                // read-write error recovery: bad blocks are rewritten
    {0x08, {0}, 18},                                   // caching: no volatile cache
    {0x0a, {0x20, 0x10, 0, 0, 0, 0, 0xff, 0xff}, 10},  // control: a task set for each nexus, in any order; fixed sense
    {0x1c, {0x08, 0}, 10},                             // informational exceptions: none are reported
}};
constexpr uint8_t kSoftwareWriteProtect = 0x08;  // byte 4 of the control page

void put_page(Parameters& out, const ModePage& page, PageControl control, bool read_only) {
  out.u8(page.code).u8(page.size);
  auto bytes = page.bytes;
  if (control == PageControl::changeable) bytes = {};
  if (control == PageControl::current && page.code == 0x0a && read_only) bytes[2] = kSoftwareWriteProtect;
  out.bytes(std::span(bytes).first(page.size));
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

}  // namespace cairn::scsi
