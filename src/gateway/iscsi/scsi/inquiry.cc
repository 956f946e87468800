// INQUIRY: what a logical unit is (SPC-4 sections 6.6 and 7.8, SBC-3 section 6.6).
#include <algorithm>

#include <fmt/format.h>
#include <array>
#include <string>

#include "engine/types.h"
#include "gateway/iscsi/scsi/command.h"
#include "gateway/iscsi/scsi/limits.h"
#include "gateway/iscsi/scsi/naa.h"

namespace cairn::scsi {
namespace {

constexpr uint8_t kNoUnit = 0x7f;  // can't be there: qualifier 011b, type 1fh
constexpr std::string_view kVendor = "CAIRN";
constexpr std::string_view kProduct = "VOLUME";
constexpr std::string_view kRevision = "1";

void standard(Call& call, Parameters& out) {
  out.u8(call.volume == nullptr ? kNoUnit : 0).u8(0);
  out.u8(6);            // SPC-4
  out.u8(0x12);         // hierarchical LUNs, response data format 2
  out.u8(0);            // additional length
  out.u8(0x10 | 0x08);  // implicit ALUA, third-party copy
  out.u8(0x10);         // several ports
  out.u8(0x02);         // commands queue
  out.text(kVendor, 8).text(kProduct, 16).text(kRevision, 4).zeroes(22);
  for (const unsigned standard : {0x00a0, 0x0460, 0x04c0, 0x0960}) out.u16(standard);  // SAM-5, SPC-4, SBC-3, iSCSI
  out.zeroes(30);
  out.set_length_u8(4);
}

void serial_number(Call& call, Parameters& out) { out.text(call.volume->info().id.to_string()); }

// A designator's header, up to its length. Association 0: the logical unit, 1: the port, 2: the target.
void designator(Parameters& out, unsigned code_set, unsigned association, unsigned type, unsigned length) {
  const unsigned protocol = association == 0 ? 0 : 0x50;  // iSCSI
  out.u8(protocol | code_set).u8((association == 0 ? 0 : 0x80) | association << 4 | type).u8(0).u8(length);
}

// Ends with zeroes, at a multiple of four.
void name_designator(Parameters& out, unsigned association, const std::string& name) {
  const size_t padded = (name.size() / 4 + 1) * 4;
  designator(out, 3, association, 8, static_cast<unsigned>(padded));
  out.text(name).zeroes(padded - name.size());
}

void identification(Call& call, Parameters& out) {
  const Id128& id = call.volume->info().id;
  designator(out, 1, 0, 3, 16);
  out.bytes(naa_of(id));
  const std::string text = id.to_string();
  designator(out, 2, 0, 1, static_cast<unsigned>(8 + text.size()));
  out.text(kVendor, 8).text(text);
  const uint16_t port = call.nexus.names().target_port;
  designator(out, 1, 1, 4, 4);
  out.u16(0).u16(port);
  designator(out, 1, 1, 5, 4);
  out.u16(0).u16(port);
  const std::string target = call.nexus.target().iqn();
  name_designator(out, 1, fmt::format("{},t,{:#06x}", target, port));
  name_designator(out, 2, target);
}

void extended(Call&, Parameters& out) {
  out.u8(0);
  out.u8(0x01);  // simple tasks only
  out.zeroes(58);
}

void block_limits(Call& call, Parameters& out) {
  const uint32_t block = call.volume->info().block_bytes;
  const uint32_t page = engine::kPageBytes / block;
  out.u8(1);  // WRITE SAME needs a length
  out.u8(kMaxCompareBlocks);
  out.u16(page);
  out.u32(block::Volume::kMaxTransfer / block);
  out.u32(kOptimalTransfer / block);
  out.u32(0);
  out.u32(kMaxUnmapBlocks).u32(kMaxUnmapDescriptors);
  out.u32(page).u32(0x80000000);  // granularity and alignment of discards
  out.u64(kMaxWriteSameBlocks);
  out.zeroes(20);
}

void characteristics(Call&, Parameters& out) { out.u16(1).zeroes(58); }  // doesn't rotate

void provisioning(Call&, Parameters& out) {
  out.u8(0);
  out.u8(0x80 | 0x40 | 0x20 | 0x04);  // UNMAP, WRITE SAME (16) and (10) discard; reads as zeroes then
  out.u8(0x02).u8(0);                 // thin
}

void supported_pages(Call& call, Parameters& out);

struct VpdPage {
  uint8_t code;
  void (*fill)(Call& call, Parameters& out);
};
constexpr auto kVpdPages = std::to_array<VpdPage>({{0x00, &supported_pages},
                                                   {0x80, &serial_number},
                                                   {0x83, &identification},
                                                   {0x86, &extended},
                                                   {0xb0, &block_limits},
                                                   {0xb1, &characteristics},
                                                   {0xb2, &provisioning}});

void supported_pages(Call&, Parameters& out) {
  for (const VpdPage& page : kVpdPages) out.u8(page.code);
}

}  // namespace

Task<Reply> inquiry(Call& call) {
  const uint16_t allocation_length = call.cdb.u16(3);
  Parameters out;
  const uint8_t code = call.cdb.u8(2);
  if ((call.cdb.u8(1) & 1) == 0) {
    if (code != 0) co_return invalid_field(2);
    standard(call, out);
    co_return Reply(std::move(out), allocation_length);
  }
  const auto page = std::ranges::find(kVpdPages, code, &VpdPage::code);
  if (page == kVpdPages.end() || call.volume == nullptr) co_return invalid_field(2);
  out.u8(0).u8(code).u16(0);
  page->fill(call, out);
  out.set_length_u16(2);
  co_return Reply(std::move(out), allocation_length);
}

}  // namespace cairn::scsi
