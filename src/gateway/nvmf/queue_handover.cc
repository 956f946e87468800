// The steps of a queue's move, in their order.
#include "gateway/nvmf/queue_handover.h"

#include <utility>

#include "gateway/nvmf/tcp_connection.h"
#include "reactor/deadline.h"

namespace cairn::nvmf {
namespace {

// After a longer stall of a reactor, the host may soon repeat the held writes on another path.
constexpr Duration kMaxHandoverTime = seconds(3);

}  // namespace

// --- On the old reactor ---

void IoQueue::sample_affinity(const Command& command) {
  if (target_ == nullptr || (command.opcode != Nvm::read && command.opcode != Nvm::write)) return;
  const auto volume = target_->volumes.find(command.nsid);
  if (volume == target_->volumes.end()) return;
  if (const auto to = affinity_.sample(*volume->second, static_cast<uint32_t>(server_.index_), now()))
    host_.begin_move(*to);
}

void Connection::begin_move(uint32_t reactor) {
  if (way_.transport != Transport::tcp || reactor >= server_.group_.size()) return;
  move_ = Move{.to = reactor, .until = loop_.now() + block::QueueAffinity::kMaxDrainTime};
}

// Receiving goes on, since commands in flight may wait for their data, and a disconnect must stop them.
Task<bool> TcpConnection::receive_while_moving() {
  if (commands() == 0 && !busy() && gathering_.empty() && reader_.at_boundary()) {
    hand_over(stream_, format_);
    co_return is_open();
  }
  if (abandon_overdue_move()) co_return is_open();
  Deadline poll(loop_, loop_.now() + block::QueueAffinity::kDrainPoll, listening());
  const auto n = co_await stream_->recv(reader_, poll.token());
  if (!is_open()) co_return false;
  if (!n) co_return n.code() == Errc::timed_out&& poll.token().cancelled();
  reader_.advance(*n);
  co_return *n > 0;
}

void Connection::preempt_held(uint32_t nsid) {
  for (Request& request : held_)
    request.preempted |= request.command.opcode != Admin::fabrics && request.command.nsid == nsid;
}

bool Connection::abandon_overdue_move() {
  if (loop_.now() < move_->until) return false;
  server_.metrics_->moves_abandoned.add();
  start_held();
  return true;
}

void Connection::start_held() {
  move_.reset();
  for (Request& request : std::exchange(held_, {})) {
    if (is_open()) start(std::move(request));
  }
}

void Connection::hand_over(std::unique_ptr<Stream>& stream, const Batch::Format& format) {
  ASSERT(running_ == 0);
  const bool is_authenticated = authenticator_ == nullptr || authenticator_->passed();
  auto handover = std::make_unique<QueueHandover>();
  if (!is_open() || draining_ || !is_authenticated || !queue_->hand_over(*handover)) return start_held();
  for (const Request& request : held_) ASSERT(request.payload.empty());
  stream->detach();
  handover->to = move_->to;
  handover->left_at = loop_.now();
  handover->reservation_count = server_.reservation_count_;
  handover->stream = std::move(stream);
  handover->format = format;
  handover->way = way_;
  handover->authenticator = std::move(authenticator_);
  handover->entries = entries_;
  handover->answered = answered_;
  handover->flow_control = flow_control_;
  handover->held = std::exchange(held_, {});
  handed_over_ = true;
  end(CloseReason::host_closed);
  server_.forward(std::move(handover));
}

bool IoQueue::hand_over(QueueHandover& handover) {
  ASSERT(!fused_first_);
  if (target_ == nullptr) return false;
  handover.identity = identity_;
  handover.identity.known = known_;
  handover.counts = counts_;
  handover.affinity = affinity_;
  handover.access = {.id = target_->id, .hosts = target_->hosts, .closed = target_->closed};
  return true;
}

// The old IoQueue's leave() follows this message, and then names a place that the controller no longer has.
void Server::forward(std::unique_ptr<QueueHandover> handover) {
  const size_t home = home_of(handover->identity.controller_id);
  group_.post(home, [queue = std::move(handover)](Server* there) mutable {
    if (there != nullptr) there->relocate(std::move(queue));
  });
}

// --- On the controller's reactor ---

void Server::relocate(std::unique_ptr<QueueHandover> handover) {
  const auto found = controllers_.find({handover->identity.controller_id, handover->identity.target});
  if (found == controllers_.end() || !found->second->relocate(*handover))
    return metrics_->closed(CloseReason::controller_end);
  const size_t to = handover->to;
  group_.post(to, [queue = std::move(handover)](Server* there) mutable {
    if (there != nullptr) there->adopt(std::move(queue));
  });
}

bool Controller::relocate(QueueHandover& handover) {
  const auto found = io_queues_.find(handover.identity.queue_id);
  if (found == io_queues_.end() || found->second.connection != handover.identity.connection) return false;
  found->second.server = handover.to;
  handover.retry_delays = retry_delays_;
  return true;
}

// --- On the new reactor ---

void Server::record_reservation(Id128 volume, const std::vector<block::ReservationNotice>& notices) {
  if (notices.empty()) return;
  const Time now = context_.loop.now();
  // The old reactor applies each change before the next one begins. So a queue has missed an event only if it left
  // before the following one, and adopt() drops it if that is too long ago.
  while (recent_reservations_.size() > 1 && now - recent_reservations_[1].at > kMaxHandoverTime)
    recent_reservations_.pop_front();
  recent_reservations_.push_back({++reservation_count_, now, volume, notices});
}

void Server::adopt(std::unique_ptr<QueueHandover> handover) {
  if (stopping_) {
    if (!group_drained_.is_set()) parked_.push_back(std::move(handover->stream));
    return metrics_->closed(CloseReason::stopped);
  }
  const bool is_connected = handover->stream->attach(context_.loop);
  auto connection =
      std::make_unique<TcpConnection>(*this, std::move(handover->stream), handover->way.from, handover->way.reached_at);
  connection->resume(*handover);
  if (!is_connected) connection->end(CloseReason::host_closed);
  if (!context_.exports.paths().serves(options_.gateway)) connection->end(CloseReason::no_node);
  if (context_.loop.now() - handover->left_at > kMaxHandoverTime) connection->end(CloseReason::stalled);
  const auto target = context_.exports.targets().find(handover->identity.target);
  if (target == context_.exports.targets().end() ||
      !target->second->keeps(handover->identity.host.nqn, handover->identity.from, handover->access)) {
    connection->end(CloseReason::not_admitted);
  }
  if (connection->is_open()) metrics_->moves.add();
  serve(std::move(connection));
}

void TcpConnection::resume(QueueHandover& handover) {
  format_ = handover.format;
  reader_.agree(format_.digests);
  take_over(handover);
}

void Connection::take_over(QueueHandover& handover) {
  number_ = handover.identity.connection;
  authenticator_ = std::move(handover.authenticator);
  if (authenticator_ != nullptr) authenticator_->set_rng(loop_.rng());
  entries_ = handover.entries;
  answered_ = handover.answered;
  flow_control_ = handover.flow_control;
  retry_delays_ = handover.retry_delays;
  held_ = std::move(handover.held);
  auto queue = std::make_unique<IoQueue>(server_, handover.identity, handover.counts, *this);
  queue->set_affinity(handover.affinity);
  for (const auto& event : server_.recent_reservations_) {
    if (event.number > handover.reservation_count) queue->reservation_changed(event.volume, event.notices);
  }
  queue_ = std::move(queue);
  become_io_queue();
}

}  // namespace cairn::nvmf
