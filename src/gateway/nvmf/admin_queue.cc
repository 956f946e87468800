#include "gateway/nvmf/admin_queue.h"

#include <algorithm>
#include <utility>

namespace cairn::nvmf {
namespace {

constexpr uint32_t kMaxHostData = 4096;

}  // namespace

AdminQueue::AdminQueue(Server& server, Controller::Identity identity, HostMemory& host)
    : host_(host), controller_(server, std::move(identity)) {}

Task<Answer> AdminQueue::execute(Request request) {
  const Command command = request.command;
  controller_.note_life(command);
  if (command.fuse() != Fuse::none) co_return answer_to(command, status::invalid_field);
  if (command.opcode == Admin::async_event && controller_.ready())
    co_return co_await wait_for_event(answer_to(command, {}));
  if (command.opcode == Admin::abort && controller_.ready()) co_return co_await abort(command);
  if (command.opcode == Admin::set_features && controller_.ready()) {
    if (command.data.bytes() > kMaxHostData) co_return answer_to(command, status::invalid_sgl_length);
    const Status fetched = co_await host_.fetch(request, command.data.bytes(), Landing::heap);
    if (!fetched.ok()) co_return answer_to(command, fetched);
    if (const auto change = controller_.persistence_change(command)) {
      if (change->volume == nullptr) co_return answer_to(command, status::invalid_namespace);
      const auto changed = co_await change->volume->reserve(change->command, {.cancel = host_.serving()});
      co_return answer_to(command, changed ? status::success : status_of(changed.code(), true));
    }
  }
  Answer answer = run(command, request.bytes);
  if (answer.bytes.empty()) co_return answer;
  if (!host_.reaches(command.data)) co_return answer_to(command, status::invalid_sgl_type);
  if (command.data.bytes() < answer.bytes.size()) co_return answer_to(command, status::invalid_sgl_length);
  co_return answer;
}

Task<Answer> AdminQueue::wait_for_event(Answer answer) {
  if (waiting_for_events_ > kEventRequests) {
    answer.status = status::too_many_event_requests;
    co_return answer;
  }
  ++waiting_for_events_;
  Abortable waiting(host_.abortables(), answer.cid, host_.listening());
  const auto event = co_await controller_.events().next(waiting.token());
  --waiting_for_events_;
  if (event) {
    waiting.end_by_itself();
    answer.result = *event;
  } else {
    answer.status = waiting.aborted() ? status::aborted : status::unanswered;
  }
  co_return answer;
}

Task<Answer> AdminQueue::abort(Command command) {
  if (aborting_ > kAborts) co_return answer_to(command, status::too_many_aborts);
  ++aborting_;
  const bool aborted = co_await controller_.abort(static_cast<uint16_t>(command.cdw10 & 0xffff),
                                                  static_cast<uint16_t>(command.cdw10 >> 16));
  --aborting_;
  co_return answer_to(command, status::success, aborted ? 0 : 1);
}

Answer AdminQueue::run(const Command& command, const std::vector<std::byte>& data) {
  if (command.opcode == Admin::fabrics) return run_fabrics(command);
  if (!controller_.ready()) return answer_to(command, status::sequence_error);
  switch (command.opcode) {
    case Admin::identify:
      return identify(command);
    case Admin::get_log_page:
      return controller_.get_log_page(command);
    case Admin::get_features:
      return controller_.get_features(command);
    case Admin::set_features:
      return controller_.set_features(command, data);
    case Admin::keep_alive:
      controller_.note_keep_alive();
      return answer_to(command, status::success);
    default:
      return answer_to(command, status::invalid_opcode);
  }
}

Answer AdminQueue::run_fabrics(const Command& command) {
  switch (command.fabrics_type()) {
    case Fabrics::property_get:
      return controller_.property_get(command);
    case Fabrics::property_set:
      return controller_.property_set(command);
    case Fabrics::connect:
      return answer_to(command, status::sequence_error);
    case Fabrics::disconnect:
      return answer_to(command, status::invalid_queue_type);
    default:
      return answer_to(command, status::invalid_field);
  }
}

Answer AdminQueue::identify(const Command& command) {
  IdentifyResult result = controller_.identify({.structure = static_cast<uint8_t>(command.cdw10 & 0xff),
                                                .command_set = static_cast<uint8_t>(command.cdw11 >> 24),
                                                .nsid = command.nsid});
  Answer answer = answer_to(command, result.status);
  answer.bytes = std::move(result.page);
  return answer;
}

}  // namespace cairn::nvmf
