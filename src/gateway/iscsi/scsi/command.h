// SCSI commands: the table of those that a logical unit has, and what becomes of one.
//
//   Admission admission = admit(nexus, lun, cdb);     // the order of arrival decides
//   ... fetch admission.data_out_bytes from the initiator ...
//   Reply reply = co_await perform(admission, call);
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "base/big_endian.h"
#include "block/volume.h"
#include "gateway/iscsi/scsi/nexus.h"
#include "gateway/iscsi/scsi/parameter_data.h"
#include "gateway/iscsi/scsi/sense.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "reactor/task.h"

namespace cairn::scsi {

struct Cdb {
  std::array<uint8_t, 16> bytes{};

  uint8_t u8(size_t at) const { return bytes[at]; }
  uint16_t u16(size_t at) const { return load_be<2>(bytes, at); }
  uint32_t u32(size_t at) const { return load_be<4>(bytes, at); }
  uint64_t u64(size_t at) const { return load_be<8>(bytes, at); }
  uint8_t opcode() const { return bytes[0]; }
  uint8_t service_action() const { return bytes[1] & 0x1f; }
};

// The blocks that a command is about, wherever its CDB has them.
struct Extent {
  uint64_t lba = 0;
  uint32_t blocks = 0;
};
Extent extent_of(const Cdb& cdb);

struct Reply {
  Status status = Status::good;
  Sense sense{};
  // Data-in: parameter data, or what was read.
  std::vector<uint8_t> parameters{};
  mem::BufChain data{};

  // NOLINTNEXTLINE(google-explicit-constructor): `return kOutOfRange;`
  Reply(const Sense& failure) : status(Status::check_condition), sense(failure) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  Reply(Status s) : status(s) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  Reply(const Outcome& outcome) : status(outcome.status), sense(outcome.sense) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  Reply(const Error& error) : Reply(outcome_of(error)) {}
  explicit Reply(mem::BufChain read) : data(std::move(read)) {}
  // Cut to the CDB's allocation length.
  Reply(Parameters made, size_t allocation_length) : parameters(made.take()) {
    if (parameters.size() > allocation_length) parameters.resize(allocation_length);
  }
  Reply() = default;
};

// One command under way.
struct Call {
  Nexus& nexus;
  uint32_t lun;
  std::shared_ptr<block::Volume> volume;  // null with commands that need none
  Cdb cdb;
  mem::BufChain data_out;  // of Admission::data_out_bytes
  mem::Pool& pool;
  block::Volume::CallContext context{};
};

// Who may use it while others have a reservation (SPC-4 table 71, SBC-3 table 13).
enum class Access : uint8_t {
  always,
  unless_spc2,  // refused by SCSI-2's RESERVE only
  reads,
  writes,
};

struct Command {
  using Handler = Task<Reply> (*)(Call& call);
  // What it wants of the initiator.
  using DataOut = uint64_t (*)(const Cdb& cdb, uint32_t block_bytes);

  uint8_t opcode;
  std::optional<uint8_t> service_action;
  Access access;
  Handler handler;
  // Which bits of the CDB are looked at, for REPORT SUPPORTED OPERATION CODES.
  std::array<uint8_t, 16> usage;
  DataOut data_out = nullptr;
  // Its extent must lie within the medium.
  bool has_extent = false;
  // Refused if the initiator announces other data than that.
  bool exact = false;
  // Changes the medium.
  bool modifies = false;
};

// In the order of operation codes and service actions.
std::span<const Command> all_commands();
size_t cdb_bytes(uint8_t opcode);
const Command* find_command(const Cdb& cdb);

struct Admission {
  const Command* command = nullptr;
  uint64_t data_out_bytes = 0;  // what the CDB asks for
  Reply refusal{};              // without a command
};
// Checks what can be checked without data: that unit and command exist, unit attentions, reservations. `announced` is
// how much data the initiator has for it.
Admission admit(Nexus& nexus, std::optional<uint32_t> lun, const Cdb& cdb, uint64_t announced);

// As far as reservations go and the volume is still attached, and only until the next wait.
bool may_use(const Nexus& nexus, const block::Volume& volume, Access access);
// Before each step of a command that moves more than it was admitted with: waits for the volume's limits. Errors: the
// reason for which the command was aborted.
Task<Result<void>> take_turn(Call& call, block::Volume& volume, uint64_t bytes);

// The handlers, by what they are about.
Task<Reply> inquiry(Call& call);
Task<Reply> mode_sense(Call& call);
Task<Reply> mode_select(Call& call);
Task<Reply> request_sense(Call& call);
Task<Reply> report_luns(Call& call);
Task<Reply> report_target_port_groups(Call& call);
Task<Reply> report_operation_codes(Call& call);
Task<Reply> report_task_management(Call& call);
Task<Reply> read_defect_data(Call& call);
Task<Reply> nothing_to_do(Call& call);

Task<Reply> read_capacity_10(Call& call);
Task<Reply> read_capacity_16(Call& call);
Task<Reply> read(Call& call);
Task<Reply> write(Call& call);
Task<Reply> write_and_verify(Call& call);
Task<Reply> verify(Call& call);
Task<Reply> check_range(Call& call);  // PRE-FETCH, SYNCHRONIZE CACHE
Task<Reply> compare_and_write(Call& call);
Task<Reply> or_write(Call& call);
Task<Reply> write_same(Call& call);
Task<Reply> unmap(Call& call);
Task<Reply> get_lba_status(Call& call);

Task<Reply> reserve_in(Call& call);
Task<Reply> reserve_out(Call& call);
Task<Reply> reserve_6(Call& call);
Task<Reply> release_6(Call& call);

Task<Reply> extended_copy(Call& call);
Task<Reply> copy_operating_parameters(Call& call);
Task<Reply> copy_status(Call& call);

}  // namespace cairn::scsi
