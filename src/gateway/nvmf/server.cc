#include "gateway/nvmf/server.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <utility>

#include "base/log.h"
#include "gateway/nvmf/metrics.h"
#include "gateway/nvmf/tcp_connection.h"
#include "gateway/nvmf/transfers.h"
#include "reactor/accept.h"
#include "reactor/stream.h"

namespace cairn::nvmf {
namespace {

void cancel_scope(void* scope) { static_cast<Scope*>(scope)->cancel(Errc::cancelled); }

// A host may have asked for no keep-alives and be gone without a word: TCP finds that out within two minutes.
void watch_peer(const Socket& socket) {
  const int on = 1;
  const int idle_s = 60;
  const int interval_s = 10;
  ::setsockopt(socket.fd(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  ::setsockopt(socket.fd(), IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
  ::setsockopt(socket.fd(), IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
}

}  // namespace

Server::Server(const Context& context, Options options, ServerGroup& group, size_t index)
    : context_(context),
      options_(std::move(options)),
      group_(group),
      index_(index),
      metrics_(std::make_unique<ServerMetrics>(context.registry)),
      tls_(context.registry, "nvmf"),
      group_drained_(context.loop),
      scope_(context.loop) {
  ASSERT(index < group.size());
  ASSERT(options_.limits.bytes_under_way >= block::Volume::kMaxTransfer);
  ASSERT(options_.limits.queue_entries <= Transfers::kMost);
  ASSERT(options_.gateway >= 1 && options_.gateway <= block::Paths::kMostGateways);
  // A host may still hold the identifiers that an earlier gateway of this number gave out.
  controllers_made_ = context.loop.rng().below(UINT16_MAX);
  if (context.dh_helper != nullptr) {
    dh_queue_.emplace(context.loop, context.registry, *context.dh_helper, options_.max_exponentiations);
  }
  group_.open(index_, *this);
  context_.exports.add(*this);
}

Server::~Server() {
  ASSERT(scope_.running() == 0);
  context_.exports.remove(*this);
  group_.close(index_);
}

Task<void> Server::accept_from(cairn::Listener* listener) {
  return accept_all(context_.loop, "nvmf", *listener, accepting_, [this](Socket socket) {
    watch_peer(socket);
    if (group_.size() == 1) return serve(std::move(socket));
    group_.deal(std::move(socket));
  });
}

void Server::serve(Socket socket) {
  const Address reached_at = socket.local();
  const block::Origin from = block::origin_of(socket.fd(), socket.peer(), options_.open_networks);
  serve(std::make_unique<SocketStream>(std::move(socket)), from, reached_at);
}

bool Server::admits_one_more(std::string_view peer) {
  metrics_->accepted.add();
  if (!stopping_ && connections_.size() < options_.max_connections) return true;
  metrics_->closed(stopping_ ? CloseReason::stopped : CloseReason::too_many);
  if (auto left_out = complaints_.open(context_.loop.now()); left_out && !stopping_) {
    LOG(warn, "nvmf: the limit of {} connections per reactor is reached: refused {}{}", options_.max_connections, peer,
        *left_out);
  }
  return false;
}

void Server::serve(std::unique_ptr<Stream> stream, block::Origin from, Address reached_at) {
  if (!admits_one_more(stream->peer())) return;
  serve(std::make_unique<TcpConnection>(*this, std::move(stream), from, reached_at));
}

void Server::serve(std::unique_ptr<Connection> connection) { scope_.spawn(&Server::run, this, std::move(connection)); }

Task<void> Server::run(std::unique_ptr<Connection> connection) {
  connections_.emplace(connection->number(), connection.get());
  metrics_->connections.add(1);
  co_await connection->run();
  metrics_->connections.add(-1);
  connections_.erase(connection->number());
}

Task<void> Server::stop(Duration grace) {
  begin_stopping();
  Timer timer(&cancel_scope, &scope_);
  context_.loop.arm_in(timer, grace);
  co_await scope_.join();
  context_.loop.disarm(timer);
}

void Server::begin_stopping() {
  if (std::exchange(stopping_, true)) return;
  accepting_.cancel();
  // The others' reactors may come to their own stop() much later, and hosts would wait for that.
  for (size_t other = 0; other < group_.size(); ++other) {
    group_.post(other, [](Server* there) {
      if (there != nullptr) there->begin_stopping();
    });
  }
  for (const auto& [number, connection] : connections_) {
    if (connection->is_open()) draining_.insert(number);
  }
  if (draining_.empty()) return announce_drained();
  for (const auto& [number, connection] : connections_) connection->end(CloseReason::stopped);
}

void Server::queue_drained(uint64_t connection) {
  if (draining_.erase(connection) > 0 && draining_.empty()) announce_drained();
}

void Server::announce_drained() {
  for (size_t other = 0; other < group_.size(); ++other) {
    group_.post(other, [](Server* there) {
      if (there == nullptr || ++there->drained_servers_ != there->group_.size()) return;
      there->group_drained_.set();
      there->parked_.clear();
    });
  }
}

// --- Controllers and their queues ---

// The n-th identifier belongs to server n % size.
size_t Server::home_of(uint16_t controller_id) const {
  return (controller_id - controller_ids().first) % group_.size();
}

uint16_t Server::new_controller_id(const std::string& target) {
  // In turn, so that a late command of an old controller's host doesn't meet a new one.
  const size_t all = controller_ids().count / group_.size();
  for (size_t i = 0; i < all; ++i) {
    const size_t id = controller_ids().first + controllers_made_++ % all * group_.size() + index_;
    if (!controllers_.contains({static_cast<uint16_t>(id), target})) return static_cast<uint16_t>(id);
  }
  return 0;
}

Task<JoinAnswer> Server::join(JoinRequest request) {
  JoinAnswer answer{.status = status::connect_invalid, .result = offsetof(ConnectData, controller_id) | 1U << 16};
  if (!controller_ids().contains(request.controller_id)) {
    co_return answer;
  }
  Event answered(context_.loop);
  const size_t home = home_of(request.controller_id);
  // Both references are to this frame, which waits for the answer whatever happens.
  group_.post(home, [this, &answer, &answered, asked = std::move(request)](Server* there) {
    JoinAnswer said = answer;
    if (there != nullptr) {
      // Those of other subsystems refuse it.
      for (const auto& [key, controller] : there->controllers_with(asked.controller_id)) {
        said = controller->join(asked);
        if (controller->identity().nqn == asked.nqn) break;
      }
    }
    group_.post(index_, [&answer, &answered, said](Server*) {
      answer = said;
      answered.set();
    });
  });
  (void)co_await answered.wait();
  co_return answer;
}

void Server::leave(uint16_t controller_id, uint16_t queue_id, uint64_t connection) {
  group_.post(home_of(controller_id), [controller_id, queue_id, server = index_, connection](Server* there) {
    if (there == nullptr) return;
    for (const auto& [key, controller] : there->controllers_with(controller_id))
      controller->left(queue_id, server, connection);
  });
}

void Server::end_connection(size_t server, uint64_t connection) {
  group_.post(server, [connection](Server* there) {
    if (there == nullptr) return;
    const auto at = there->connections_.find(connection);
    if (at != there->connections_.end()) at->second->end(CloseReason::controller_end);
  });
}

void Server::set_retry_delays(size_t server, uint64_t connection, bool enabled) {
  group_.post(server, [connection, enabled](Server* there) {
    if (there == nullptr) return;
    const auto at = there->connections_.find(connection);
    if (at != there->connections_.end()) at->second->set_retry_delays(enabled);
  });
}

Task<bool> Server::abort(size_t server, uint64_t connection, uint16_t command_id) {
  bool aborted = false;
  Event answered(context_.loop);
  // Both references are to this frame, which waits for the answer whatever happens.
  const auto answer = [this, &aborted, &answered](bool done) {
    group_.post(index_, [&aborted, &answered, done](Server*) {
      aborted = done;
      answered.set();
    });
  };
  group_.post(server, [connection, command_id, answer](Server* there) {
    if (there == nullptr) return answer(false);
    const auto at = there->connections_.find(connection);
    if (at == there->connections_.end()) return answer(false);
    at->second->abort(command_id, answer);
  });
  (void)co_await answered.wait();
  co_return aborted;
}

// --- Exports ---

void Server::targets_changed() {
  ++generation_;
  for (const auto& [id, controller] : controllers_) {
    if (controller->look_at_exports()) continue;
    LOG(info, "nvmf: {} no longer allows host {}: destroying controller {}", controller->identity().nqn,
        controller->identity().host.nqn, id.first);
    const auto at = connections_.find(controller->identity().connection);
    if (at != connections_.end()) at->second->end(CloseReason::not_admitted);
  }
}

void Server::paths_changed() {
  const auto& gateways = context_.exports.paths().gateways();
  // Leaders matter to discovery only if it does not list all gateways.
  const bool affects_discovery =
      std::exchange(announced_, gateways) != gateways || gateways.size() > block::Paths::kGroups;
  if (affects_discovery) ++generation_;
  for (const auto& [id, controller] : controllers_) {
    if (affects_discovery || !controller->is_discovery()) controller->look_at_paths();
  }
  if (context_.exports.paths().serves(options_.gateway)) return;
  // Hosts repeat on other paths what they have sent here, so nothing of it may be done later. They come back and hear
  // that this path can't be used now.
  for (const auto& [number, connection] : connections_) connection->end(CloseReason::no_node);
}

void Server::list_sessions(std::vector<block::HostSession>& sessions) const {
  for (const auto& [id, controller] : controllers_) {
    if (auto session = controller->session()) sessions.push_back(*std::move(session));
  }
}

void Server::reservation_changed(Id128 volume, const std::vector<block::ReservationNotice>& notices) {
  record_reservation(volume, notices);
  for (const auto& [id, controller] : controllers_) controller->on_reservation(volume, notices);
}

}  // namespace cairn::nvmf
