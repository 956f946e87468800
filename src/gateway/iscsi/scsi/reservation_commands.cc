// PERSISTENT RESERVE IN and OUT (SPC-4 sections 5.13, 6.15, 6.16) and SCSI-2's RESERVE and RELEASE. The rules are in
// block/volumes/reservations.cc; here is what they look like to SCSI.
#include <algorithm>
#include <array>
#include <charconv>
#include <string>
#include <string_view>
#include <utility>

#include "gateway/iscsi/scsi/command.h"

namespace cairn::scsi {
namespace {

using Action = block::ReservationCommand::Action;
using Type = block::ReservationType;

constexpr size_t kParameterListBytes = 24;

// SCSI's numbers of the types.
constexpr std::array<std::pair<uint8_t, Type>, 6> kTypes = {{
    {1, Type::write_exclusive},
    {3, Type::exclusive_access},
    {5, Type::write_exclusive_registrants},
    {6, Type::exclusive_access_registrants},
    {7, Type::write_exclusive_all},
    {8, Type::exclusive_access_all},
}};
Type type_of(uint8_t number) {
  const auto at = std::ranges::find(kTypes, number, &std::pair<uint8_t, Type>::first);
  return at == kTypes.end() ? Type::none : at->second;
}
uint8_t number_of(Type type) { return std::ranges::find(kTypes, type, &std::pair<uint8_t, Type>::second)->first; }

bool is_held_by_all(Type type) { return type >= Type::write_exclusive_all; }

enum class OutAction : uint8_t {
  register_key,
  reserve,
  release,
  clear,
  preempt,
  preempt_and_abort,
  register_and_ignore
};

// The port's name and number out of a registrant of this protocol.
struct Port {
  std::string_view name;
  uint16_t number;
};
Port port_of(std::string_view registrant) {
  const size_t colon = registrant.find(':');
  std::string_view name = registrant.substr(colon == std::string_view::npos ? 0 : colon + 1);
  const size_t tail = name.rfind(",t,0x");
  if (tail == std::string_view::npos) return {name, 0};
  uint16_t number = 0;
  const std::string_view digits = name.substr(tail + 5);
  std::from_chars(digits.data(), digits.data() + digits.size(), number, 16);
  return {name.substr(0, tail), number};
}

// SPC-4 table 386: an initiator port by name, in multiples of four and with a zero at its end.
void put_transport_id(Parameters& out, std::string_view name) {
  const size_t padded = std::max<size_t>((name.size() / 4 + 1) * 4, 20);
  out.u8(0x45).u8(0).u16(static_cast<uint16_t>(padded)).text(name).zeroes(padded - name.size());
}

void put_full_status(Parameters& out, const block::ReservationState& state) {
  for (const block::Registrant& registrant : state.registrants) {
    const Port port = port_of(registrant.host);
    const bool holds = state.holds(registrant.host);
    out.u64(registrant.key).u32(0).u8(holds ? 1 : 0).u8(holds ? number_of(state.type) : 0).u32(0).u16(port.number);
    const size_t length_at = out.size();
    out.u32(0);
    put_transport_id(out, port.name);
    out.set_length_u32(length_at);
  }
}

void put_capabilities(Parameters& out, const block::ReservationState& state) {
  out.u16(8);
  out.u8(0x01);                                             // survives loss of power
  out.u8(0x80 | (state.keep_through_power_loss ? 1U : 0));  // the types below are valid
  out.u8(0x80 | 0x40 | 0x20 | 0x08 | 0x02).u8(0x01).u16(0);
}

Reply reply_of(const Result<void>& done, const Sense& invalid) {
  if (done) return {};
  if (done.code() == Errc::invalid_argument) return invalid;
  return done.error();
}

}  // namespace

Task<Reply> reserve_in(Call& call) {
  const block::ReservationState& state = call.volume->reservations();
  enum InAction : uint8_t { kReadKeys, kReadReservation, kReportCapabilities, kReadFullStatus };
  const uint8_t action = call.cdb.service_action();
  Parameters out;
  if (action == kReportCapabilities) {
    put_capabilities(out, state);
    co_return Reply(std::move(out), call.cdb.u16(7));
  }
  out.u32(state.generation).u32(0);
  if (!state.is_spc2()) {
    if (action == kReadKeys) {
      for (const block::Registrant& registrant : state.registrants) out.u64(registrant.key);
    } else if (action == kReadFullStatus) {
      put_full_status(out, state);
    } else if (action == kReadReservation && state.type != Type::none) {
      const block::Registrant* holder = is_held_by_all(state.type) ? nullptr : state.find(state.holder);
      out.u64(holder == nullptr ? 0 : holder->key).u32(0).u8(0).u8(number_of(state.type)).u16(0);
    }
  }
  out.set_length_u32(4);
  co_return Reply(std::move(out), call.cdb.u16(7));
}

Task<Reply> reserve_out(Call& call) {
  if (call.data_out.size() != kParameterListBytes) co_return kParameterListLength;
  std::array<uint8_t, kParameterListBytes> list;
  call.data_out.copy_metadata_to(std::as_writable_bytes(std::span(list)));
  call.data_out.clear();
  const auto action = static_cast<OutAction>(call.cdb.service_action());
  const uint64_t action_key = load_be<8>(list, 8);
  const bool registers = action == OutAction::register_key || action == OutAction::register_and_ignore;

  block::ReservationCommand command{.host = call.nexus.registrant(), .key = load_be<8>(list, 0)};
  if (registers) {
    if ((list[20] & 0x08) != 0) co_return kInvalidParameter;  // SPEC_I_PT: for other initiators
    // ALL_TG_PT: a registration holds for one target port.
    if ((list[20] & 0x04) != 0 && call.nexus.paths().gateways().size() > 1) co_return kInvalidParameter;
    command.keep_through_power_loss = (list[20] & 1) != 0;
  } else if (action != OutAction::clear) {
    if (call.cdb.u8(2) >> 4 != 0) co_return invalid_field(2);  // scope: the logical unit is all there is
    command.type = type_of(call.cdb.u8(2) & 0x0f);
    if (command.type == Type::none) co_return invalid_field(2);
  }
  Sense invalid = kInvalidParameter;
  switch (action) {
    case OutAction::register_and_ignore:
      command.ignore_key = true;
      [[fallthrough]];
    case OutAction::register_key:
      command.action = Action::register_key;
      command.new_key = action_key;
      break;
    case OutAction::reserve:
      command.action = Action::reserve;
      break;
    case OutAction::release:
      command.action = Action::release;
      invalid = kInvalidRelease;
      break;
    case OutAction::clear:
      command.action = Action::clear;
      break;
    case OutAction::preempt:
    case OutAction::preempt_and_abort:
      command.action = action == OutAction::preempt ? Action::preempt : Action::preempt_and_abort;
      command.victim = action_key;
      break;
  }
  co_return reply_of(co_await call.volume->reserve(std::move(command), call.context), invalid);
}

Task<Reply> reserve_6(Call& call) {
  block::ReservationCommand command{.action = Action::reserve_spc2, .host = call.nexus.registrant()};
  co_return reply_of(co_await call.volume->reserve(std::move(command), call.context), kInvalidParameter);
}

Task<Reply> release_6(Call& call) {
  block::ReservationCommand command{.action = Action::release_spc2, .host = call.nexus.registrant()};
  co_return reply_of(co_await call.volume->reserve(std::move(command), call.context), kInvalidParameter);
}

}  // namespace cairn::scsi
