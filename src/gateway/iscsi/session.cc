#include "gateway/iscsi/session.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "gateway/iscsi/text.h"
#include "reactor/turn.h"

namespace cairn::iscsi {
namespace {

constexpr size_t kMaxManaging = 64;
constexpr uint8_t kTextContinues = 0x40;

// For the reset of one unit to get its turn among the changes of volumes.
constexpr Duration kResetTime = seconds(10);

enum class Function : uint8_t {
  abort_task = 1,
  abort_task_set = 2,
  clear_aca = 3,
  clear_task_set = 4,
  logical_unit_reset = 5,
  target_warm_reset = 6,
  target_cold_reset = 7,
  task_reassign = 8,
};
enum class FunctionResponse : uint8_t {
  complete = 0,
  no_task = 1,
  no_unit = 2,
  no_reassignment = 4,
  not_supported = 5,
  rejected = 255,
};

AnswerPdu response_pdu(const TaskManagementPdu& request, FunctionResponse response) {
  return {.opcode = static_cast<uint8_t>(Opcode::task_management_response),
          .flags = kFinal,
          .specific = {static_cast<uint8_t>(response), 0},
          .task_tag = request.task_tag};
}

std::optional<RejectReason> reason_to_reject(Opcode kind) {
  switch (kind) {
    case Opcode::nop_out:
    case Opcode::text:
    case Opcode::logout:
    case Opcode::task_management:
    case Opcode::login:
      return std::nullopt;
    case Opcode::snack:
      return RejectReason::snack;
    default:
      return RejectReason::not_supported;
  }
}

std::vector<uint8_t> as_bytes(std::string_view text) { return {text.begin(), text.end()}; }

Error broken(std::string why) { return Error(Errc::protocol_error, std::move(why)); }

}  // namespace

Session::Session(const Context& context, const SessionParameters& agreed, std::shared_ptr<const block::Target> target,
                 uint32_t first_cmd_sn)
    : context_(context),
      agreed_(agreed),
      window_(first_cmd_sn, context.server.options_.queue_depth),
      resetting_(context.server.context_.loop, 1) {
  if (target == nullptr) return;
  const Server& server = context.server;
  nexus_.emplace(scsi::Nexus::Names{agreed_.initiator_port(), server.options_.portal_group}, std::move(target),
                 server.context_.exports.paths());
  tasks_.emplace(TaskSet::Context{.loop = server.context_.loop,
                                  .pool = server.context_.pool,
                                  .output = context.output,
                                  .client_memory = context.client_memory,
                                  .window = window_,
                                  .agreed = agreed_,
                                  .nexus = *nexus_,
                                  .metrics = *server.metrics_,
                                  .scope = context.scope,
                                  .data_time = server.options_.data_time,
                                  .stalled = context.stalled,
                                  .end_if_hung_up = context.end_if_hung_up,
                                  .ping_if_silent = context.ping_if_silent});
}

bool Session::update(std::shared_ptr<const block::Target> target) {
  if (!nexus_) return true;
  if (target == nullptr || !target->keeps(agreed_.initiator, agreed_.from, nexus_->target())) {
    // Now, because the connection ends only in a later round, and a command that waits could begin before.
    tasks_->call_off({});
    return false;
  }
  nexus_->update(std::move(target));
  return true;
}

// The volume has nothing under way when commands are to end, so there is nothing to wait for.
void Session::clear_commands(Id128 volume) {
  tasks_->call_off({.medium = volume});
  nexus_->end_uses(volume);
}

void Session::hear(Id128 volume, const block::ReservationNotice& notice) {
  using Kind = block::ReservationNotice::Kind;
  if (!nexus_ || (notice.kind != Kind::reset && notice.host != nexus_->registrant())) return;
  switch (notice.kind) {
    case Kind::registration_preempted:
      return nexus_->attend_volume(volume, scsi::kRegistrationsPreempted);
    case Kind::reservation_preempted:
      return nexus_->attend_volume(volume, scsi::kReservationsPreempted);
    case Kind::reservation_released:
      return nexus_->attend_volume(volume, scsi::kReservationsReleased);
    case Kind::commands_aborted:
      clear_commands(volume);
      return nexus_->attend_volume(volume, scsi::kCommandsCleared);
    case Kind::reset:
      // What was sent behind our own reset need not end (RFC 7143 section 11.5.1).
      if (notice.host != nexus_->registrant()) clear_commands(volume);
      return nexus_->attend_volume(volume, scsi::kResetOccurred);
  }
}

Result<bool> Session::accept(const RequestPdu& pdu) {
  if ((pdu.opcode & kImmediate) != 0) return true;
  switch (window_.place_of(pdu.cmd_sn)) {
    case CommandWindow::Place::next:
      window_.begin();
      return true;
    case CommandWindow::Place::outside:
      context_.server.metrics_->ignored.add();
      return false;
    case CommandWindow::Place::gap:
      break;
  }
  return broken(fmt::format("received CmdSN {}, expected {}", pdu.cmd_sn.get(), window_.expected()));
}

Result<void> Session::place(PduReader& reader) {
  const Header& header = reader.header();
  switch (header.kind()) {
    case Opcode::scsi_command:
      return place_command(reader);
    case Opcode::data_out: {
      if (!tasks_) return broken("data in a discovery session");
      TRY(auto place, tasks_->begin(as<DataOutPdu>(header)));
      put(reader, std::move(place));
      break;
    }
    case Opcode::text:
    case Opcode::nop_out:
      reader.receive_here();
      break;
    default:
      reader.discard();
  }
  return {};
}

void Session::put(PduReader& reader, TaskSet::Place place) {
  if (reader.header().data_bytes == 0) return;
  if (!place.empty()) {
    reader.receive_into(std::move(place));
  } else {
    reader.discard();
  }
}

Result<void> Session::place_command(PduReader& reader) {
  if (!tasks_) return broken("a SCSI command in a discovery session");
  const auto pdu = as<ScsiCommandPdu>(reader.header());
  TRY(const bool accepted, accept(as<RequestPdu>(pdu)));
  ignoring_ = !accepted;
  // The window doesn't hold for immediate ones.
  if (tasks_->size() > 2 * size_t{context_.server.options_.queue_depth}) return broken("too many immediate commands");
  TaskSet::Place place;
  if (accepted) {
    TRY(place, tasks_->begin(pdu, reader));
    if (affinity_.wants_sample(context_.server.context_.loop.now())) sample_affinity(pdu);
  }
  put(reader, std::move(place));
  return {};
}

Task<Result<void>> Session::handle(PduReader& reader) {
  const Header& header = reader.header();
  switch (header.kind()) {
    case Opcode::scsi_command:
      if (header.data_bytes == 0) {
        CO_TRY(place_command(reader));
      }
      if (!ignoring_) tasks_->start(as<ScsiCommandPdu>(header));
      co_return Result<void>{};
    case Opcode::data_out:
      if (header.data_bytes == 0) {
        CO_TRY(place(reader));
      }
      tasks_->finish(as<DataOutPdu>(header));
      co_return Result<void>{};
    default:
      co_return co_await handle_request(reader);
  }
}

Task<Result<void>> Session::handle_request(const PduReader& reader) {
  const Header& header = reader.header();
  // First: what is rejected takes no number (RFC 7143 section 7.3), and a SNACK has none.
  if (const auto reason = reason_to_reject(header.kind())) {
    reject(header, *reason);
    co_return Result<void>{};
  }
  const auto request = as<RequestPdu>(header);
  CO_TRY(const bool accepted, accept(request));
  if (!accepted) co_return Result<void>{};
  // These are done at once; what a task management function does takes time, and doesn't hold up the window.
  if (!header.immediate()) window_.end();
  switch (header.kind()) {
    case Opcode::nop_out:
      nop(request, reader.data());
      break;
    case Opcode::text:
      co_return text(request, as_text(reader.data()));
    case Opcode::logout:
      co_await log_out(request);
      break;
    case Opcode::task_management:
      if (!tasks_) co_return broken("task management in a discovery session");
      begin_managing(as<TaskManagementPdu>(header));
      break;
    default:
      co_return broken("a login in the full feature phase");
  }
  co_return Result<void>{};
}

void Session::nop(const RequestPdu& pdu, std::span<const std::byte> data) {
  if (pdu.task_tag == kNoTag) return;  // the answer to a ping of ours
  const auto bytes = as_text(data);
  context_.output.add(AnswerPdu{.opcode = static_cast<uint8_t>(Opcode::nop_in),
                                .flags = kFinal,
                                .lun = pdu.lun,
                                .task_tag = pdu.task_tag,
                                .target_tag = kNoTag},
                      Output::Number::own, as_bytes(bytes.substr(0, agreed_.max_segment)));
}

void Session::ping() {
  next_ping_ = (next_ping_ + 1) & 0x7fffffff;
  context_.output.add(AnswerPdu{.opcode = static_cast<uint8_t>(Opcode::nop_in),
                                .flags = kFinal,
                                .task_tag = kNoTag,
                                .target_tag = next_ping_},
                      Output::Number::shown);
}

void Session::ask_to_leave(Duration time) {
  constexpr uint8_t kRequestsLogout = 1;
  context_.output.add(AsyncMessagePdu{.opcode = static_cast<uint8_t>(Opcode::async_message),
                                      .flags = kFinal,
                                      .task_tag = kNoTag,
                                      .event = kRequestsLogout,
                                      .parameter3 = static_cast<uint16_t>(time.ns / 1'000'000'000)},
                      Output::Number::own);
}

void Session::reject(const Header& header, RejectReason reason) {
  const auto bytes = std::bit_cast<std::array<uint8_t, kHeaderBytes>>(header);
  context_.output.add(AnswerPdu{.opcode = static_cast<uint8_t>(Opcode::reject),
                                .flags = kFinal,
                                .specific = {static_cast<uint8_t>(reason), 0},
                                .task_tag = kNoTag},
                      Output::Number::own, std::vector(bytes.begin(), bytes.end()));
}

Result<void> Session::text(const RequestPdu& pdu, std::string_view request) {
  // A new exchange: nobody wants the rest of the last one (RFC 7143 section 11.10.4).
  if (pdu.target_tag == kNoTag) {
    long_text_.clear();
    long_answer_.clear();
  }
  if (long_text_.size() + request.size() > kMaxText) return broken("the text parameters are too long");
  long_text_.append(request);
  const bool continues = (pdu.flags & kTextContinues) != 0;
  if (!continues) {
    const std::string whole = std::exchange(long_text_, {});
    // Else it asks for the rest, by our tag.
    if (long_answer_.empty()) {
      TRY(answer_text(whole));
    }
  }
  const std::string part = long_answer_.substr(0, agreed_.max_segment);
  long_answer_.erase(0, part.size());
  const bool more = !long_answer_.empty();
  // Only the initiator ends an exchange (RFC 7143 section 11.11.1).
  const bool ends = !continues && !more && (pdu.flags & kFinal) != 0;
  const uint8_t flags = ends ? kFinal : more ? kTextContinues : 0;
  context_.output.add(AnswerPdu{.opcode = static_cast<uint8_t>(Opcode::text_response),
                                .flags = flags,
                                .lun = pdu.lun,
                                .task_tag = pdu.task_tag,
                                .target_tag = ends ? kNoTag : 1},
                      Output::Number::own, as_bytes(part));
  return {};
}

Result<void> Session::answer_text(const std::string& request) {
  const auto pairs = parse_text(request);
  if (!pairs) return broken("malformed text parameters");
  bool listed = false;  // once: the list is much longer than the question
  for (const KeyValue& pair : *pairs) {
    if (pair.key == "SendTargets" && !std::exchange(listed, true)) {
      long_answer_ += targets(pair.value);
    } else if (pair.key == "MaxRecvDataSegmentLength") {
      // The only key that may change now.
      std::string none;
      if (negotiate(pair.key, pair.value, agreed_, none) != Negotiated::answered)
        append_text(long_answer_, pair.key, "Reject");
    } else if (pair.key != "InitiatorAlias") {
      append_text(long_answer_, pair.key, is_known_key(pair.key) ? "Reject" : "NotUnderstood");
    }
  }
  return {};
}

std::string Session::targets(std::string_view which) const {
  std::string answer;
  for (const auto& [name, target] : context_.server.context_.exports.targets()) {
    const bool asked = agreed_.discovery ? which == "All" || target->has_iqn(which)
                                         : target->has_iqn(which.empty() ? std::string_view(agreed_.target) : which);
    if (!asked || !target->admits(agreed_.initiator, agreed_.from)) continue;
    append_text(answer, "TargetName", target->has_iqn(which) ? std::string(which) : target->iqn());
    const uint16_t own = context_.server.options_.portal_group;
    if (!context_.address.empty()) append_text(answer, "TargetAddress", fmt::format("{},{}", context_.address, own));
    const auto is_local = [](const std::string& text) {
      const auto address = Address::parse(text);
      return !address || address->is_loopback();
    };
    for (const auto& [number, gateway] : context_.server.context_.exports.paths().announced_for(*target, own)) {
      if (number == own || gateway.iscsi.empty()) continue;
      // Who isn't on this machine would look for it on its own.
      if (is_local(gateway.iscsi) && !is_local(context_.address)) continue;
      append_text(answer, "TargetAddress", fmt::format("{},{}", gateway.iscsi, number));
    }
  }
  return answer;
}

Task<void> Session::log_out(const RequestPdu& pdu) {
  enum class Reason : uint8_t { session, connection, recovery };
  enum class Response : uint8_t { closed, no_connection, no_recovery };
  const auto reason = static_cast<Reason>(pdu.flags & 0x7f);
  auto response = Response::closed;
  if (reason == Reason::connection && pdu.target_tag >> 16 != agreed_.cid) response = Response::no_connection;
  if (reason == Reason::recovery) response = Response::no_recovery;
  // The answer says that nothing of the session is left.
  if (response == Response::closed) co_await end();
  context_.output.add(LogoutResponsePdu{.opcode = static_cast<uint8_t>(Opcode::logout_response),
                                        .flags = kFinal,
                                        .response = static_cast<uint8_t>(response),
                                        .task_tag = pdu.task_tag},
                      Output::Number::own);
  logged_out_ = response == Response::closed;
}

Task<void> Session::end() {
  ended_ = true;
  if (!tasks_) co_return;
  co_await tasks_->end();
  const auto volumes = nexus_->target().volumes;  // the target may be replaced meanwhile
  for (const auto& [number, volume] : volumes) {
    const block::ReservationState& state = volume->reservations();
    if (!state.is_spc2() || !state.holds(nexus_->registrant())) continue;
    (void)co_await volume->reserve(
        {.action = block::ReservationCommand::Action::release_spc2, .host = nexus_->registrant()}, {});
  }
}

Task<Result<void>> Session::reset(std::optional<uint32_t> lun) {
  const auto units = nexus_->target().volumes;  // the target may be replaced meanwhile
  // Our own are waited for: the initiator may use their tags again when it has the answer.
  co_await tasks_->abort({.lun = lun});
  // One at a time, and no more once the session has ended: its successor's login waits for it.
  CO_TRY(co_await resetting_.take());
  const Turn turn(resetting_);
  for (const auto& [number, unit] : units) {
    if (lun && *lun != scsi::lun_of(number)) continue;
    if (ended_) co_return Error(Errc::closed);
    CO_TRY(co_await unit->reserve({.action = block::ReservationCommand::Action::reset, .host = nexus_->registrant()},
                                  {.deadline = context_.server.context_.loop.now() + kResetTime}));
  }
  co_return Result<void>{};
}

// An initiator may abort a command that it has numbered and never sent. The number counts as received then (RFC 7143
// section 11.6.1), or the next command would come behind a gap.
bool Session::pass_over_unsent(const TaskManagementPdu& pdu) {
  if (!window_.contains(pdu.ref_cmd_sn) || !sn_less(pdu.ref_cmd_sn, pdu.cmd_sn)) return false;
  window_.pass_over(pdu.ref_cmd_sn);
  return true;
}

void Session::begin_managing(const TaskManagementPdu& pdu) {
  if (managing_.size() < kMaxManaging) {
    managing_.push_back(pdu.task_tag);
    context_.scope.spawn(&Session::manage, this, pdu);
  } else if ((pdu.opcode & kImmediate) != 0) {
    reject(as<Header>(pdu), RejectReason::immediate_command);
  } else {
    // It has taken its number, which a Reject would deny.
    context_.output.add(response_pdu(pdu, FunctionResponse::rejected), Output::Number::own);
  }
}

Task<void> Session::manage(TaskManagementPdu pdu) {
  const auto function = static_cast<Function>(pdu.flags & 0x7f);
  const auto lun = scsi::decode_lun(pdu.lun);
  const auto volume = lun ? nexus_->volume(*lun) : nullptr;
  auto response = FunctionResponse::complete;
  switch (function) {
    case Function::abort_task:
      if (std::ranges::find(managing_, pdu.referenced_tag.get()) != managing_.end()) {
        response = FunctionResponse::rejected;
        break;
      }
      if (!tasks_->has(pdu.referenced_tag) && !pass_over_unsent(pdu)) response = FunctionResponse::no_task;
      co_await tasks_->abort({.tag = pdu.referenced_tag});
      break;
    case Function::abort_task_set:
    case Function::clear_task_set:
      if (volume == nullptr) response = FunctionResponse::no_unit;
      if (volume != nullptr) co_await tasks_->abort({.lun = lun});
      break;
    case Function::logical_unit_reset:
      if (volume == nullptr) response = FunctionResponse::no_unit;
      if (volume != nullptr && !co_await reset(lun)) response = FunctionResponse::rejected;
      break;
    case Function::target_warm_reset:
      window_.pass_up_to(pdu.cmd_sn);  // it ends those that were never sent, too (RFC 7143 section 4.2.3.3)
      if (!co_await reset(std::nullopt)) response = FunctionResponse::rejected;
      break;
    case Function::task_reassign:
      response = FunctionResponse::no_reassignment;
      break;
    // It would have to close the connections of all hosts on all gateways, which no single host should be able to.
    case Function::target_cold_reset:
    default:
      response = FunctionResponse::not_supported;
  }
  managing_.erase(std::ranges::find(managing_, pdu.task_tag.get()));
  context_.output.add(response_pdu(pdu, response), Output::Number::own);
}

}  // namespace cairn::iscsi
