// Reservations (NVMe Base 2.0 sections 7.2 to 7.5) in terms of block/volumes/reservations.h.
#include <string_view>
#include <utility>

#include "gateway/nvmf/io_queue.h"
#include "gateway/nvmf/server.h"
#include "gateway/nvmf/wire_bytes.h"

namespace cairn::nvmf {
namespace {

using block::ReservationCommand;
using block::ReservationState;
using block::ReservationType;
using Action = ReservationCommand::Action;

uint64_t key_at(const Request& request, size_t offset) { return read_at<Le64>(request.bytes, offset); }

bool ignores_key(const Request& request) { return (request.command.cdw10 >> 3 & 1) != 0; }

Status read_type(const Request& request, ReservationCommand& command) {
  const uint32_t type = request.command.cdw10 >> 8 & 0xff;
  if (type < 1 || type > 6) return status::invalid_field;
  command.type = static_cast<ReservationType>(type);
  return status::success;
}

Status parse_register(const Request& request, const ReservationState& state, ReservationCommand& command) {
  const block::Registrant* own = state.find(command.host);
  command.key = key_at(request, 0);
  command.new_key = key_at(request, 8);
  switch (request.command.cdw10 >> 30) {
    case 0:
      break;
    case 2:
    case 3:
      command.keep_through_power_loss = (request.command.cdw10 >> 30) == 3;
      break;
    default:
      return status::invalid_field;
  }
  switch (request.command.cdw10 & 7) {
    case 0:  // register; a host that has this very key already stays as it is
      command.action = Action::register_key;
      command.key = own != nullptr && own->key == command.new_key ? own->key : 0;
      return command.new_key == 0 ? status::invalid_field : status::success;
    case 1:  // unregister
      command.action = Action::replace_key;
      command.ignore_key = ignores_key(request);
      command.new_key = 0;
      return status::success;
    case 2:  // replace
      command.action = Action::replace_key;
      command.ignore_key = ignores_key(request);
      return command.new_key == 0 ? status::invalid_field : status::success;
    default:
      return status::invalid_field;
  }
}

Status parse_acquire(const Request& request, const ReservationState& /*state*/, ReservationCommand& command) {
  command.key = key_at(request, 0);
  command.victim = key_at(request, 8);
  const uint32_t action = request.command.cdw10 & 7;
  if (action > 2 || ignores_key(request)) return status::invalid_field;
  command.action = action == 0 ? Action::reserve : action == 1 ? Action::preempt : Action::preempt_and_abort;
  return read_type(request, command);
}

Status parse_release(const Request& request, const ReservationState& /*state*/, ReservationCommand& command) {
  command.key = key_at(request, 0);
  const uint32_t action = request.command.cdw10 & 7;
  if (action > 1 || ignores_key(request)) return status::invalid_field;
  command.action = action == 0 ? Action::release : Action::clear;
  return action == 0 ? read_type(request, command) : status::success;
}

struct ReportHeader {
  Le32 generation;
  uint8_t type;
  Le16 registrants;
  uint8_t reserved7[2];
  uint8_t keeps_through_power_loss;
  uint8_t reserved10[54];
};
static_assert(sizeof(ReportHeader) == 64);

struct ReportEntry {
  Le16 controller_id;
  uint8_t holds;
  uint8_t reserved3[5];
  Le64 key;
  uint8_t host_id[16];
  uint8_t reserved32[32];
};
static_assert(sizeof(ReportEntry) == 64);

}  // namespace

void IoQueue::reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) {
  for (const block::ReservationNotice& notice : notices) {
    if (notice.kind == block::ReservationNotice::Kind::commands_aborted && notice.host == registrant_) {
      last_preemption_[volume] = ++preemptions_;
      if (target_ == nullptr) continue;
      for (const auto& [nsid, member] : target_->volumes) {
        if (member->info().id == volume) host_.preempt_held(nsid);
      }
    }
  }
}

bool IoQueue::was_preempted(const Place& since) const {
  const auto last = last_preemption_.find(since.volume->info().id);
  return last != last_preemption_.end() && last->second > since.preemptions;
}

IoQueue::Place IoQueue::find_registrable(const Command& command) const {
  Place place = find_volume(command, Access::none);
  // Hosts that don't say who they are would share one registration.
  if (place.status.ok() && identity_.host.id.is_zero()) place.status = status::invalid_field;
  return place;
}

Task<Answer> IoQueue::reserve(Request request, uint32_t bytes,
                              Status (*parse)(const Request&, const ReservationState&, ReservationCommand&)) {
  const Time begun = now();
  Place place = find_registrable(request.command);
  const auto end = [&](Status status) { return done(request.command, CommandKind::other, begun, place, status); };
  if (!place.status.ok()) co_return end(place.status);
  const Status fetched = co_await fetch(request, bytes, Landing::heap);
  if (!fetched.ok()) co_return end(fetched);
  place = find_again(place, request.command, Access::none);
  if (!place.status.ok()) co_return end(place.status);
  ReservationCommand command{.host = registrant_};
  const Status parsed = parse(request, place.volume->reservations(), command);
  if (!parsed.ok()) co_return end(parsed);
  const auto reserved = co_await place.volume->reserve(std::move(command), {.cancel = host_.serving()});
  switch (reserved.code()) {
    case Errc::condition_failed:
      co_return end(status::reservation_conflict);
    case Errc::invalid_argument:
      co_return end(status::invalid_field);
    default:
      co_return end(status_of(reserved.code(), true));
  }
}

Task<Answer> IoQueue::reservation_register(Request request) { return reserve(std::move(request), 16, &parse_register); }
Task<Answer> IoQueue::reservation_acquire(Request request) { return reserve(std::move(request), 16, &parse_acquire); }
Task<Answer> IoQueue::reservation_release(Request request) { return reserve(std::move(request), 8, &parse_release); }

Task<Answer> IoQueue::reservation_report(Request request) {
  const Command& command = request.command;
  const Time begun = now();
  const Place place = find_volume(command, Access::none);
  Status status = place.status;
  const uint64_t bytes = (uint64_t{command.cdw10} + 1) * 4;
  if (status.ok() && (command.cdw11 & 1) == 0) status = status::host_id_format;
  if (status.ok() && bytes > block::Volume::kMaxTransfer) status = status::invalid_field;
  if (status.ok() && !host_.reaches(command.data)) status = status::invalid_sgl_type;
  if (status.ok() && command.data.bytes() != bytes) status = status::invalid_sgl_length;
  Answer answer = done(command, CommandKind::other, begun, place, status);
  if (!status.ok()) co_return answer;

  const ReservationState& state = place.volume->reservations();
  append(answer.bytes, ReportHeader{.generation = state.generation,
                                    .type = static_cast<uint8_t>(state.type),
                                    .registrants = static_cast<uint16_t>(state.registrants.size()),
                                    .reserved7 = {},
                                    .keeps_through_power_loss = state.keep_through_power_loss,
                                    .reserved10 = {}});
  for (const block::Registrant& registrant : state.registrants) {
    ReportEntry entry{};
    entry.controller_id = kAnyController;
    entry.holds = state.holds(registrant.host) ? 1 : 0;
    entry.key = registrant.key;
    // Hosts that use iSCSI have none.
    constexpr std::string_view prefix = "nvme:";
    if (registrant.host.starts_with(prefix)) {
      if (const auto id = Id128::parse(std::string_view(registrant.host).substr(prefix.size()))) {
        set_bytes(entry.host_id, *id);
      }
    }
    append(answer.bytes, entry);
  }
  answer.bytes.resize(bytes);
  co_return answer;
}

}  // namespace cairn::nvmf
