// What a target and its units can do and have: SPC-4 sections 6.33 to 6.39.
#include <algorithm>

#include "gateway/iscsi/scsi/command.h"

namespace cairn::scsi {

Task<Reply> nothing_to_do(Call&) { co_return Reply(); }

Task<Reply> request_sense(Call& call) {
  if ((call.cdb.u8(1) & 1) != 0) co_return invalid_field(1);  // descriptor format
  const Sense sense = call.volume == nullptr ? kNoLogicalUnit : call.nexus.take_attention(call.lun).value_or(kNoSense);
  Parameters out;
  out.bytes(encode(sense));
  co_return Reply(std::move(out), call.cdb.u8(4));
}

Task<Reply> report_luns(Call& call) {
  const uint8_t select = call.cdb.u8(2);
  const uint32_t allocation_length = call.cdb.u32(6);
  if (select > 2) co_return invalid_field(2);
  if (allocation_length < 16) co_return invalid_field(6);
  const block::Target& target = call.nexus.target();
  const size_t count = select == 1 ? 0 : target.volumes.size();  // 1: well-known units only
  Parameters out;
  out.u32(static_cast<uint32_t>(8 * count)).u32(0);
  if (count > 0) {
    for (const auto& [number, volume] : target.volumes) out.u64(encode_lun(lun_of(number)));
  }
  co_return Reply(std::move(out), allocation_length);
}

// Each gateway is a group of one port.
Task<Reply> report_target_port_groups(Call& call) {
  const bool extended = call.cdb.u8(1) >> 5 == 1;
  const block::Paths& paths = call.nexus.paths();
  // All ports are listed, since Linux applies one response to all its paths.
  const block::Paths preferred = paths.of_target(call.nexus.target().name, 0);
  const uint16_t group = paths.current_group(*call.volume);
  Parameters out;
  out.u32(0);
  if (extended) out.u8(0x10).u8(0).u16(0);
  for (const auto& [port, gateway] : paths.gateways()) {
    if (gateway.iscsi.empty() && port != call.nexus.names().target_port) continue;
    out.u8(preferred.preferred_gateway(group) == port ? 0x00 : 0x01);
    out.u8(0x03).u16(port);          // the two states that there are
    out.u8(0).u8(0x02).u8(0).u8(1);  // changed by us; one port
    out.u16(0).u16(port);
  }
  out.set_length_u32(0);
  co_return Reply(std::move(out), call.cdb.u32(6));
}

namespace {

// We promise no times.
void put_timeouts(Parameters& out) { out.u16(10).zeroes(10); }

void put_one(Parameters& out, const Command* command, bool timeouts) {
  if (command == nullptr) {
    out.u8(0).u8(1).u16(0);  // not supported
    return;
  }
  const size_t size = cdb_bytes(command->opcode);
  out.u8(0).u8((timeouts ? 0x80 : 0) | 3).u16(static_cast<uint16_t>(size)).bytes(std::span(command->usage).first(size));
  if (timeouts) put_timeouts(out);
}

}  // namespace

Task<Reply> report_operation_codes(Call& call) {
  const Cdb& cdb = call.cdb;
  const bool timeouts = (cdb.u8(2) & 0x80) != 0;
  const unsigned options = cdb.u8(2) & 7;
  const uint32_t allocation_length = cdb.u32(6);
  Parameters out;
  if (options == 0) {
    out.u32(0);
    for (const Command& command : all_commands()) {
      out.u8(command.opcode).u8(0).u16(command.service_action.value_or(0)).u8(0);
      out.u8((timeouts ? 2U : 0U) | (command.service_action ? 1U : 0U))
          .u16(static_cast<uint16_t>(cdb_bytes(command.opcode)));
      if (timeouts) put_timeouts(out);
    }
    out.set_length_u32(0);
    co_return Reply(std::move(out), allocation_length);
  }
  if (options > 3) co_return invalid_field(2);
  const auto has_opcode = [&](const Command& command) { return command.opcode == cdb.u8(3); };
  const auto known = std::ranges::find_if(all_commands(), has_opcode);
  const bool has_actions = known != all_commands().end() && known->service_action.has_value();
  // 1: by code alone, 2: by code and service action, 3: whichever fits.
  if (known != all_commands().end() && ((options == 1 && has_actions) || (options == 2 && !has_actions))) {
    co_return invalid_field(2);
  }
  const auto wanted = std::ranges::find_if(all_commands(), [&](const Command& command) {
    return has_opcode(command) && command.service_action.value_or(0) == (has_actions || options == 3 ? cdb.u16(4) : 0);
  });
  put_one(out, wanted == all_commands().end() ? nullptr : &*wanted, timeouts);
  co_return Reply(std::move(out), allocation_length);
}

// What can't be read is repaired from elsewhere, so both lists are empty, in whichever format.
Task<Reply> read_defect_data(Call& call) {
  const bool is_long = call.cdb.opcode() == 0xb7;
  const uint16_t at = is_long ? 1 : 2;
  const unsigned lists_and_format = call.cdb.u8(at) & 0x1f;
  constexpr unsigned kReservedFormat = 7;
  if ((lists_and_format & 7) == kReservedFormat) co_return invalid_field(at);
  Parameters out;
  out.u8(0).u8(lists_and_format).zeroes(is_long ? 6 : 2);
  co_return Reply(std::move(out), is_long ? call.cdb.u32(6) : call.cdb.u16(7));
}

Task<Reply> report_task_management(Call& call) {
  const bool extended = (call.cdb.u8(2) & 0x80) != 0;
  const uint32_t allocation_length = call.cdb.u32(6);
  if (allocation_length < 4) co_return invalid_field(6);
  Parameters out;
  // Abort task, abort task set, clear task set, logical unit reset, target reset.
  out.u8(0x80 | 0x40 | 0x10 | 0x08 | 0x02).u8(0).u8(0).u8(extended ? 12 : 0);
  if (extended) out.zeroes(12);
  co_return Reply(std::move(out), allocation_length);
}

}  // namespace cairn::scsi
