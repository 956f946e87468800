// The steps of a session's move, in their order.
#include "gateway/iscsi/session_handover.h"

#include <algorithm>
#include <utility>

#include "gateway/iscsi/connection.h"
#include "gateway/iscsi/peers.h"
#include "reactor/deadline.h"

namespace cairn::iscsi {
namespace {

// For the initiator to pause, or to use up its window. No command is delayed until then.
constexpr Duration kMaxWindowClosingTime = seconds(2);

}  // namespace

// --- On the old reactor ---

void Session::sample_affinity(const ScsiCommandPdu& pdu) {
  const Server& server = context_.server;
  const auto lun = scsi::decode_lun(pdu.lun);
  const auto volume = lun ? nexus_->volume(*lun) : nullptr;
  if (server.peers_ == nullptr || volume == nullptr || pdu.expected_bytes == 0U || move_) return;
  const Time now = server.context_.loop.now();
  const auto to = affinity_.sample(*volume, server.peers_->own_reactor(), now);
  if (!to) return;
  move_ = Move{.to = *to, .until = now + kMaxWindowClosingTime};
  window_.freeze();
}

bool Session::is_idle() const {
  return tasks_->size() == 0 && managing_.empty() && long_text_.empty() && long_answer_.empty();
}

void Session::end_move() {
  const bool was_closed = window_.is_closed();
  move_.reset();
  window_.thaw();
  // There may be no response to carry the new MaxCmdSN.
  if (was_closed) ping();
}

Task<void> Connection::advance_move() {
  Loop& loop = server_.context_.loop;
  Session::Move& move = *session_->move();
  for (bool has_input = false; !reason_ && !server_.stopping_ && loop.now() < move.until;) {
    if (session_->is_idle() && output_->is_idle()) {
      co_await offer_session(move.to);
      break;
    }
    if (session_->window().is_closed())
      move.until = std::min(move.until, loop.now() + block::QueueAffinity::kMaxDrainTime);
    if (has_input) co_return;
    // At depth 1, the session is idle only until its next command is read.
    Deadline poll(loop, loop.now() + block::QueueAffinity::kDrainPoll, receiving_);
    std::byte first{};
    const auto peeked = co_await stream_->peek({&first, 1}, poll.token());
    has_input = peeked || !poll.token().cancelled();
  }
  if (reason_) co_return;
  server_.metrics_->moves_abandoned.add();
  session_->end_move();
}

Task<void> Connection::offer_session(uint32_t reactor) {
  SessionHandover handover;
  handover.exports_version = server_.exports_version_;
  handover.local = local_;
  handover.name = *name_;
  handover.last_received = last_received_;
  handover.stat_sn = output_->stat_sn();
  session_->save(handover);
  output_->set_paused(true);
  stream_->detach();
  handover.stream = std::move(stream_);
  if (co_await server_.peers_->offer(reactor, &handover)) {
    ++server_.departures_;
    co_return end(CloseReason::replaced);
  }
  stream_ = std::move(handover.stream);
  if (!stream_->attach(server_.context_.loop)) end(CloseReason::client_gone);
  output_->set_paused(false);
}

void Session::save(SessionHandover& handover) const {
  ASSERT(is_idle());
  handover.target = nexus_->target().name;
  handover.agreed = agreed_;
  handover.window = window_;
  handover.affinity = affinity_;
  handover.nexus = nexus_->save();
}

// --- On the new reactor ---

bool Server::adopt(SessionHandover& handover) {
  const auto target = context_.exports.targets().find(handover.target);
  // Reactors apply a change one after the other. Between two versions, the session would miss it or get it twice.
  if (handover.exports_version != exports_version_ || target == context_.exports.targets().end()) return false;
  if (stopping_ || !context_.exports.paths().serves(options_.portal_group)) return false;
  // The other half is for logins, which can't choose their reactor.
  if (connections_.size() >= options_.max_connections / 2) return false;
  const bool is_connected = handover.stream->attach(context_.loop);
  auto connection =
      std::make_unique<Connection>(*this, std::move(handover.stream), handover.agreed.from, handover.local);
  connection->resume(handover, target->second);
  if (!is_connected) connection->end(CloseReason::client_gone);
  metrics_->moves.add();
  scope_.spawn(&Server::run, this, std::move(connection));
  return true;
}

void Connection::resume(SessionHandover& handover, const std::shared_ptr<const block::Target>& target) {
  name_ = handover.name;
  last_received_ = handover.last_received;
  output_->set_stat_sn(handover.stat_sn);
  make_session(handover.agreed, target);
  enter_full_feature_phase();
  session_->restore(handover, target);
  server_.metrics_->sessions.add(1);
}

void Session::restore(SessionHandover& handover, std::shared_ptr<const block::Target> target) {
  window_ = handover.window;
  affinity_ = handover.affinity;
  nexus_->restore(std::move(handover.nexus), std::move(target));
  end_move();
}

}  // namespace cairn::iscsi
