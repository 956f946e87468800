#include "gateway/nvmf/connection.h"

#include <span>
#include <utility>

#include "base/log.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"

namespace cairn::nvmf {
namespace {

constexpr uint32_t kCommandsBeforeConnect = 1;

bool is_authentication(const Command& command) {
  return command.opcode == Admin::fabrics && (command.fabrics_type() == Fabrics::authentication_send ||
                                              command.fabrics_type() == Fabrics::authentication_receive);
}

}  // namespace

Connection::Connection(Server& server, Way way)
    : loop_(server.context_.loop),
      pool_(server.context_.pool),
      options_(server.options_),
      stopped_(server.scope_.token()),
      idle_(loop_),
      server_(server),
      way_(std::move(way)),
      number_(server.next_connection_++ * server.group_.size() + server.index_),
      authenticating_(loop_, 1),
      connect_timer_(&on_connect_time, this),
      entries_(kCommandsBeforeConnect),
      outgoing_room_(loop_, options_.limits.bytes_under_way),
      incoming_room_(loop_, options_.limits.bytes_under_way),
      client_memory_(loop_, server.allowance_) {}

Connection::~Connection() = default;

// --- Life ---

void Connection::end(CloseReason reason) {
  if (!is_open()) return;
  reason_ = reason;
  listening_.cancel();
}

void Connection::on_connect_time(void* self) {
  auto& connection = *static_cast<Connection*>(self);
  connection.end(connection.draining_ ? CloseReason::host_closed : CloseReason::refused);
}

void Connection::cut(void* self) {
  auto& connection = *static_cast<Connection*>(self);
  connection.end(CloseReason::stopped);
  connection.serving_.cancel();
  connection.close();
}

Task<void> Connection::run() {
  const CancelCallback on_cut(stopped_, &cut, this);
  if (queue_ == nullptr) loop_.arm_in(connect_timer_, options_.connect_time);
  co_await receive();
  end(CloseReason::host_closed);
  loop_.disarm(connect_timer_);
  // A server that stops gives commands their time; whoever else ends a connection doesn't listen to answers any more.
  if (reason_ == CloseReason::stopped) co_await settle_with_all_queues();
  if (reason_ == CloseReason::protocol_error) co_await take_leave();
  close();
  serving_.cancel();
  if (queue_ != nullptr) queue_->host_left();
  co_await settle();
  queue_.reset();
  if (handed_over_) co_return;
  server_.metrics_->closed(reason_);
  LOG(debug, "nvmf: {} closed: {}", way_.peer, close_reason_name(reason_));
}

Task<void> Connection::settle() {
  while (running_ > 0 || busy()) {
    idle_.reset();
    (void)co_await idle_.wait();
  }
}

Task<void> Connection::settle_with_all_queues() {
  while (running_ > 0) {
    idle_.reset();
    (void)co_await idle_.wait();
  }
  // Before its answers are sent, so that a host that takes none delays no other.
  server_.queue_drained(number_);
  co_await settle();
  (void)co_await server_.group_drained_.wait(stopped_);
}

void Connection::complain(std::string_view what) {
  if (auto left_out = server_.complaints_.open(loop_.now())) {
    LOG(warn, "nvmf: {} {}{}", way_.peer, what, *left_out);
  }
}

void Connection::prove(std::string host, std::string subsystem) {
  // Who asks for the targets is shown what hosts from there may use.
  if (subsystem != kDiscoveryNqn) way_.from = block::Origin::keyed;
  proven_host_ = std::move(host);
  proven_subsystem_ = std::move(subsystem);
}

// --- Commands ---

void Connection::start(Request&& request) {
  if (draining_) return;
  if (move_) return held_.push_back(std::move(request));
  ++running_;
  request.cancel = listening_;
  if (queue_ != nullptr && authenticator_ != nullptr &&
      (!authenticator_->proven() || is_authentication(request.command))) {
    authenticate(std::move(request)).start<&Connection::on_answer>(this);
  } else if (queue_ != nullptr) {
    queue_->execute(std::move(request)).start<&Connection::on_answer>(this);
  } else {
    connect(std::move(request)).start<&Connection::on_answer>(this);
  }
}

void Connection::on_answer(Answer&& answer, void* self) {
  auto& connection = *static_cast<Connection*>(self);
  --connection.running_;
  connection.answer(std::move(answer));
  if (connection.running_ == 0 || connection.draining_) connection.idle_.set();
}

Task<bool> Connection::drain() {
  draining_ = true;
  while (running_ > 1 || holds_answers_back()) {
    idle_.reset();
    if (!co_await idle_.wait(listening_)) co_return false;
  }
  // Closing is left to the host, lest it take that for a failure; but no controller will end this connection any more.
  if (is_open()) loop_.arm_in(connect_timer_, options_.connect_time);
  co_return is_open();
}

void Connection::answer(Answer answer) {
  if (serving_.cancelled() || reason_ == CloseReason::protocol_error || answer.status == status::unanswered) return;
  ++answered_;
  CompletionEntry completion;
  completion.result = answer.result;
  completion.sq_head = static_cast<uint16_t>(flow_control_ ? answered_ % entries_ : 0xffff);
  completion.cid = answer.cid;
  // NVMe Base 2.0 allows Command Interrupted, and a retry delay, only for hosts that have enabled them.
  if (answer.status == status::interrupted && !retry_delays_) answer.status = status::not_ready;
  completion.status = answer.status.wire();
  send(std::move(answer), completion);
}

// --- The host's data ---

Task<Status> Connection::take_memory(Request& request, uint32_t length) {
  auto memory = co_await pool_.alloc_chain(length, mem::Purpose::client, request.cancel);
  if (!memory) co_return memory.code() == Errc::cancelled ? status::unanswered : status_of(memory.code(), true);
  request.payload = *std::move(memory);
  if (!request.bytes.empty()) {
    mem::copy_payload(pool_.copied(), request.payload, std::as_bytes(std::span(request.bytes)));
    request.bytes.clear();
  }
  co_return status::success;
}

Task<Status> Connection::fetch_through_heap(Request& request, uint32_t length) {
  request.payload = mem::alloc_on_heap(length);
  const Status received = co_await ask_host(request, length);
  if (!received.ok()) co_return received;
  auto memory = co_await mem::copy_to_pool(pool_, std::move(request.payload), request.cancel);
  if (!memory) co_return memory.code() == Errc::cancelled ? status::unanswered : status_of(memory.code(), true);
  request.payload = *std::move(memory);
  co_return status::success;
}

Task<Status> Connection::fetch(Request& request, uint32_t length, Landing landing) {
  const SglDescriptor& sgl = request.command.data;
  if (request.damaged) co_return status::transport_error;
  if (request.with_data) {
    if (sgl.type != SglDescriptor::in_capsule) co_return status::invalid_sgl_type;
    if (sgl.address != 0) co_return status::invalid_sgl_offset;
    const size_t came = request.payload.size() + request.bytes.size();
    if (sgl.bytes() != length || came != length) co_return status::invalid_sgl_length;
    if (landing == Landing::heap || request.bytes.empty()) co_return status::success;
    co_return co_await take_memory(request, length);
  }
  if (sgl.bytes() != length) co_return status::invalid_sgl_length;
  if (length == 0) co_return status::success;
  if (!reaches(sgl)) co_return status::invalid_sgl_type;
  Result<mem::ClientMemory::Grant> grant;
  if (landing == Landing::pool) {
    if (!co_await incoming_room_.take(length, request.cancel)) co_return status::unanswered;
    request.room = Room(incoming_room_, length);
    if (client_memory() != nullptr) {
      grant = co_await client_memory_.take(length, request.cancel);
      if (!grant) co_return status::unanswered;
      if (!grant->in_pool()) co_return co_await fetch_through_heap(request, length);
    }
    const Status taken = co_await take_memory(request, length);
    if (!taken.ok()) co_return taken;
  } else {
    request.bytes.resize(length);
  }
  co_return co_await ask_host(request, length);
}

Task<Result<void>> Connection::take_room(uint32_t bytes, CancelToken cancel) {
  co_return co_await outgoing_room_.take(bytes, cancel);
}

}  // namespace cairn::nvmf
