#include "gateway/iscsi/server.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "gateway/iscsi/connection.h"
#include "gateway/iscsi/peers.h"
#include "reactor/accept.h"
#include "reactor/deadline.h"
#include "reactor/stream.h"

namespace cairn::iscsi {
namespace {

void cancel_scope(void* scope) { static_cast<Scope*>(scope)->cancel(Errc::cancelled); }

}  // namespace

Server::Server(const Context& context, Options options)
    : context_(context),
      options_(std::move(options)),
      metrics_(std::make_unique<ServerMetrics>(context.registry)),
      changed_(context.loop),
      scope_(context.loop) {
  context_.exports.add(*this);
}

Server::~Server() {
  ASSERT(scope_.running() == 0);
  context_.exports.remove(*this);
}

Task<void> Server::accept_from(cairn::Listener* listener) {
  return accept_all(context_.loop, "iscsi", *listener, accept_, [this](Socket socket) {
    std::string local = socket.local().to_string();
    const block::Origin from = block::origin_of(socket.fd(), socket.peer(), options_.open_networks);
    serve(std::make_unique<SocketStream>(std::move(socket)), from, std::move(local));
  });
}

void Server::serve(std::unique_ptr<Stream> stream, block::Origin from, std::string local) {
  metrics_->accepted.add();
  if (stopping_) return metrics_->closed(CloseReason::stopped);
  if (!context_.exports.paths().serves(options_.portal_group)) return metrics_->closed(CloseReason::no_node);
  if (connections_.size() >= options_.max_connections) {
    if (auto left_out = complaints_.open(context_.loop.now())) {
      LOG(warn, "iscsi: refused {}: the limit of {} connections is reached{}", stream->peer(), connections_.size(),
          *left_out);
    }
    return metrics_->closed(CloseReason::too_many);
  }
  scope_.spawn(&Server::run, this, std::make_unique<Connection>(*this, std::move(stream), from, std::move(local)));
}

Task<void> Server::run(std::unique_ptr<Connection> connection) {
  connections_.push_back(connection.get());
  co_await connection->run();
  std::erase(connections_, connection.get());
  changed_.set();
}

Task<void> Server::end_sessions(const SessionName& name, const Connection* but) {
  for (Connection* one : connections_) {
    if (one != but && one->is_session(name)) one->end(CloseReason::replaced);
  }
  // Those that were still logging in wait here themselves, and don't begin a session any more.
  const auto is_left = [&](Connection* one) {
    return one->is_session(name) && one->session() != nullptr && one->is_ending();
  };
  while (std::ranges::any_of(connections_, is_left)) {
    changed_.reset();
    (void)co_await changed_.wait();
  }
}

Task<uint64_t> Server::end_session(SessionName name) {
  co_await end_sessions(name, nullptr);
  co_return departures_;
}

Task<void> Server::replace_sessions(SessionName name, const Connection* by, CancelToken given_up) {
  // The old session may move to a server that has already been asked. So this repeats until no session has moved.
  for (uint64_t before = all_departures_;;) {
    co_await end_sessions(name, by);
    if (peers_ == nullptr) co_return;
    const uint64_t own = departures_;
    const uint64_t others = co_await peers_->end_session(name, given_up);
    if (given_up.cancelled() || own + others == before) co_return;
    all_departures_ = before = own + others;
  }
}

void Server::targets_changed() {
  ++exports_version_;
  for (Connection* one : connections_) refresh(*one);
}

void Server::refresh(Connection& connection) {
  Session* session = connection.session();
  if (session == nullptr || session->nexus() == nullptr) return;
  const auto& targets = context_.exports.targets();
  const auto at = targets.find(session->nexus()->target().name);
  // Mostly it was another one's.
  if (at != targets.end() && at->second.get() == &session->nexus()->target()) return;
  if (!session->update(at == targets.end() ? nullptr : at->second)) connection.end(CloseReason::removed);
}

void Server::reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) {
  ++exports_version_;
  for (const block::ReservationNotice& notice : notices) {
    for (Connection* one : connections_) {
      if (Session* session = one->session()) session->hear(volume, notice);
    }
  }
}

// SCSI has no state for a port behind which there is nothing for a while that all initiators wait for. When the
// connection is lost, they do, or take another path.
void Server::paths_changed() {
  const bool serves = context_.exports.paths().serves(options_.portal_group);
  for (Connection* one : connections_) {
    if (!serves) one->end(CloseReason::no_node);
    if (one->session() != nullptr && one->session()->nexus() != nullptr) one->session()->nexus()->compare_paths();
  }
}

void Server::list_sessions(std::vector<block::HostSession>& sessions) const {
  for (Connection* one : connections_) {
    Session* session = one->session();
    if (session == nullptr || session->nexus() == nullptr || one->is_ending()) continue;
    sessions.push_back({session->nexus()->target().name, session->agreed().initiator, one->peer(),
                        options_.portal_group, session->nexus()->stale_numbers()});
  }
}

Task<void> Server::stop(Duration grace) {
  stopping_ = true;
  accept_.cancel();
  for (Connection* one : connections_) {
    if (one->session() != nullptr && grace > Duration{}) {
      one->session()->ask_to_leave(grace);
    } else {
      one->end(CloseReason::stopped);
    }
  }
  const Time until = context_.loop.now() + grace;
  while (!connections_.empty() && context_.loop.now() < until) {
    Deadline deadline(context_.loop, until);
    changed_.reset();
    (void)co_await changed_.wait(deadline.token());
  }
  for (Connection* one : connections_) one->end(CloseReason::stopped);
  // For those that take nothing any more.
  Timer timer(&cancel_scope, &scope_);
  context_.loop.arm_in(timer, seconds(1));
  co_await scope_.join();
  context_.loop.disarm(timer);
}

}  // namespace cairn::iscsi
