// The commands that a logical unit has (SPC-4, SBC-3).
#include <algorithm>

#include "gateway/iscsi/scsi/command.h"

namespace cairn::scsi {
namespace {

uint64_t extent_bytes(const Cdb& cdb, uint32_t block_bytes) { return uint64_t{extent_of(cdb).blocks} * block_bytes; }

// BYTCHK: nothing, every block, or one block for all of them.
uint64_t verify_bytes(const Cdb& cdb, uint32_t block_bytes) {
  switch (cdb.u8(1) >> 1 & 3) {
    case 1:
      return extent_bytes(cdb, block_bytes);
    case 3:
      return extent_of(cdb).blocks == 0 ? 0 : block_bytes;
    default:
      return 0;
  }
}
// What to compare, then what to write.
uint64_t compare_bytes(const Cdb& cdb, uint32_t block_bytes) { return uint64_t{2} * cdb.u8(13) * block_bytes; }
// NDOB of the 16-byte command: no data-out buffer.
uint64_t same_bytes(const Cdb& cdb, uint32_t block_bytes) {
  return cdb.opcode() == 0x93 && (cdb.u8(1) & 1) != 0 ? 0 : block_bytes;
}
uint64_t list_at_4(const Cdb& cdb, uint32_t) { return cdb.u8(4); }
uint64_t list_at_5(const Cdb& cdb, uint32_t) { return cdb.u32(5); }
uint64_t list_at_7(const Cdb& cdb, uint32_t) { return cdb.u16(7); }
uint64_t list_at_10(const Cdb& cdb, uint32_t) { return cdb.u32(10); }

using A = Access;
constexpr uint8_t f = 0xff;

// clang-format off
constexpr Command kCommands[] = {
  {0x00, {}, A::unless_spc2, &nothing_to_do, {0x00}},                                                    // TEST UNIT READY
  {0x03, {}, A::always, &request_sense, {0x03, 0x01, 0, 0, f}},                                          // REQUEST SENSE
  {0x08, {}, A::reads, &read, {0x08, 0x1f, f, f, f}, nullptr, true},                                     // READ(6)
  {0x0a, {}, A::writes, &write, {0x0a, 0x1f, f, f, f}, &extent_bytes, true, false, true},                // WRITE(6)
  {0x12, {}, A::always, &inquiry, {0x12, 0x01, f, f, f}},                                                // INQUIRY
  {0x15, {}, A::writes, &mode_select, {0x15, 0x11, 0, 0, f}, &list_at_4},                                // MODE SELECT(6)
  {0x16, {}, A::always, &reserve_6, {0x16}},                                                             // RESERVE(6)
  {0x17, {}, A::always, &release_6, {0x17}},                                                             // RELEASE(6)
  {0x1a, {}, A::writes, &mode_sense, {0x1a, 0x08, f, f, f}},                                             // MODE SENSE(6)
  {0x1b, {}, A::unless_spc2, &nothing_to_do, {0x1b, 0x01, 0, 0x0f, 0xf7}},                               // START STOP UNIT
  {0x25, {}, A::unless_spc2, &read_capacity_10, {0x25}},                                                 // READ CAPACITY(10)
  {0x28, {}, A::reads, &read, {0x28, 0xf8, f, f, f, f, 0, f, f}, nullptr, true},                         // READ(10)
  {0x2a, {}, A::writes, &write, {0x2a, 0xf8, f, f, f, f, 0, f, f}, &extent_bytes, true, false, true},    // WRITE(10)
  {0x2e, {}, A::writes, &write_and_verify, {0x2e, 0xf6, f, f, f, f, 0, f, f}, &extent_bytes, true, false, true},
  {0x2f, {}, A::reads, &verify, {0x2f, 0xf6, f, f, f, f, 0, f, f}, &verify_bytes, true, true},                 // VERIFY(10)
  {0x34, {}, A::reads, &check_range, {0x34, 0x02, f, f, f, f, 0, f, f}, nullptr, true},                  // PRE-FETCH(10)
  {0x35, {}, A::writes, &check_range, {0x35, 0x02, f, f, f, f, 0, f, f}, nullptr, true},                 // SYNCHRONIZE CACHE(10)
  {0x37, {}, A::reads, &read_defect_data, {0x37, 0, 0x1f, 0, 0, 0, 0, f, f}},                            // READ DEFECT DATA(10)
  {0x41, {}, A::writes, &write_same, {0x41, 0xe8, f, f, f, f, 0, f, f}, &same_bytes, true, true, true},  // WRITE SAME(10)
  {0x42, {}, A::writes, &unmap, {0x42, 0, 0, 0, 0, 0, 0, f, f}, &list_at_7, false, false, true},         // UNMAP
  {0x55, {}, A::writes, &mode_select, {0x55, 0x11, 0, 0, 0, 0, 0, f, f}, &list_at_7},                    // MODE SELECT(10)
  {0x5a, {}, A::writes, &mode_sense, {0x5a, 0x18, f, f, 0, 0, 0, f, f}},                                 // MODE SENSE(10)
  {0x5e, 0x00, A::unless_spc2, &reserve_in, {0x5e, 0x00, 0, 0, 0, 0, 0, f, f}},                          // PERSISTENT RESERVE IN
  {0x5e, 0x01, A::unless_spc2, &reserve_in, {0x5e, 0x01, 0, 0, 0, 0, 0, f, f}},
  {0x5e, 0x02, A::unless_spc2, &reserve_in, {0x5e, 0x02, 0, 0, 0, 0, 0, f, f}},
  {0x5e, 0x03, A::unless_spc2, &reserve_in, {0x5e, 0x03, 0, 0, 0, 0, 0, f, f}},
  {0x5f, 0x00, A::unless_spc2, &reserve_out, {0x5f, 0x00, 0, 0, 0, f, f, f, f}, &list_at_5},             // PERSISTENT RESERVE OUT
  {0x5f, 0x01, A::unless_spc2, &reserve_out, {0x5f, 0x01, f, 0, 0, f, f, f, f}, &list_at_5},
  {0x5f, 0x02, A::unless_spc2, &reserve_out, {0x5f, 0x02, f, 0, 0, f, f, f, f}, &list_at_5},
  {0x5f, 0x03, A::unless_spc2, &reserve_out, {0x5f, 0x03, 0, 0, 0, f, f, f, f}, &list_at_5},
  {0x5f, 0x04, A::unless_spc2, &reserve_out, {0x5f, 0x04, f, 0, 0, f, f, f, f}, &list_at_5},
  {0x5f, 0x05, A::unless_spc2, &reserve_out, {0x5f, 0x05, f, 0, 0, f, f, f, f}, &list_at_5},
  {0x5f, 0x06, A::unless_spc2, &reserve_out, {0x5f, 0x06, 0, 0, 0, f, f, f, f}, &list_at_5},
  {0x83, 0x00, A::writes, &extended_copy, {0x83, 0x00, 0, 0, 0, 0, 0, 0, 0, 0, f, f, f, f}, &list_at_10, false, false, true},
  {0x84, 0x00, A::unless_spc2, &copy_status, {0x84, 0x00, f, 0, 0, 0, 0, 0, 0, 0, f, f, f, f}},
  {0x84, 0x03, A::unless_spc2, &copy_operating_parameters, {0x84, 0x03, 0, 0, 0, 0, 0, 0, 0, 0, f, f, f, f}},
  {0x88, {}, A::reads, &read, {0x88, 0xf8, f, f, f, f, f, f, f, f, f, f, f, f}, nullptr, true},          // READ(16)
  {0x89, {}, A::writes, &compare_and_write, {0x89, 0xf8, f, f, f, f, f, f, f, f, 0, 0, 0, f}, &compare_bytes, true, true, true},
  {0x8a, {}, A::writes, &write, {0x8a, 0xf8, f, f, f, f, f, f, f, f, f, f, f, f}, &extent_bytes, true, false, true},
  {0x8b, {}, A::writes, &or_write, {0x8b, 0xf8, f, f, f, f, f, f, f, f, f, f, f, f}, &extent_bytes, true, true, true},
  {0x8e, {}, A::writes, &write_and_verify, {0x8e, 0xf6, f, f, f, f, f, f, f, f, f, f, f, f}, &extent_bytes, true, false, true},
  {0x8f, {}, A::reads, &verify, {0x8f, 0xf6, f, f, f, f, f, f, f, f, f, f, f, f}, &verify_bytes, true, true},  // VERIFY(16)
  {0x90, {}, A::reads, &check_range, {0x90, 0x02, f, f, f, f, f, f, f, f, f, f, f, f}, nullptr, true},   // PRE-FETCH(16)
  {0x91, {}, A::writes, &check_range, {0x91, 0x02, f, f, f, f, f, f, f, f, f, f, f, f}, nullptr, true},  // SYNCHRONIZE CACHE(16)
  {0x93, {}, A::writes, &write_same, {0x93, 0xe9, f, f, f, f, f, f, f, f, f, f, f, f}, &same_bytes, true, true, true},
  {0x9e, 0x10, A::unless_spc2, &read_capacity_16, {0x9e, 0x10, 0, 0, 0, 0, 0, 0, 0, 0, f, f, f, f}},     // READ CAPACITY(16)
  {0x9e, 0x12, A::reads, &get_lba_status, {0x9e, 0x12, f, f, f, f, f, f, f, f, f, f, f, f}},             // GET LBA STATUS
  {0xa0, {}, A::always, &report_luns, {0xa0, 0, f, 0, 0, 0, f, f, f, f}},                                // REPORT LUNS
  {0xa3, 0x0a, A::unless_spc2, &report_target_port_groups, {0xa3, 0xea, 0, 0, 0, 0, f, f, f, f}},
  {0xa3, 0x0c, A::unless_spc2, &report_operation_codes, {0xa3, 0x0c, 0x87, f, f, f, f, f, f, f}},
  {0xa3, 0x0d, A::unless_spc2, &report_task_management, {0xa3, 0x0d, 0x80, 0, 0, 0, f, f, f, f}},
  {0xa8, {}, A::reads, &read, {0xa8, 0xf8, f, f, f, f, f, f, f, f}, nullptr, true},                      // READ(12)
  {0xaa, {}, A::writes, &write, {0xaa, 0xf8, f, f, f, f, f, f, f, f}, &extent_bytes, true, false, true}, // WRITE(12)
  {0xae, {}, A::writes, &write_and_verify, {0xae, 0xf6, f, f, f, f, f, f, f, f}, &extent_bytes, true, false, true},
  {0xaf, {}, A::reads, &verify, {0xaf, 0xf6, f, f, f, f, f, f, f, f}, &verify_bytes, true, true},              // VERIFY(12)
  {0xb7, {}, A::reads, &read_defect_data, {0xb7, 0x1f, 0, 0, 0, 0, f, f, f, f}},                         // READ DEFECT DATA(12)
};
// clang-format on

}  // namespace

std::span<const Command> all_commands() { return kCommands; }

const Command* find_command(const Cdb& cdb) {
  const auto at = std::ranges::find_if(kCommands, [&](const Command& command) {
    return command.opcode == cdb.opcode() &&
           (!command.service_action || *command.service_action == cdb.service_action());
  });
  return at == std::end(kCommands) ? nullptr : at;
}

size_t cdb_bytes(uint8_t opcode) {
  constexpr size_t kByGroup[] = {6, 10, 10, 16, 16, 12, 16, 16};
  return kByGroup[opcode >> 5];
}

Extent extent_of(const Cdb& cdb) {
  if (cdb.opcode() == 0x89) return {cdb.u64(2), cdb.u8(13)};  // COMPARE AND WRITE
  switch (cdb_bytes(cdb.opcode())) {
    case 6:
      return {cdb.u32(0) & 0x1fffff, cdb.u8(4) == 0 ? 256U : cdb.u8(4)};
    case 10:
      return {cdb.u32(2), cdb.u16(7)};
    case 12:
      return {cdb.u32(2), cdb.u32(6)};
    default:
      return {cdb.u64(2), cdb.u32(10)};
  }
}

}  // namespace cairn::scsi
