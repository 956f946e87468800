#include "srpc/server.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "reactor/deadline.h"
#include "srpc/leased_client.h"
#include "srpc/server_connection.h"
#include "srpc/server_metrics.h"

namespace cairn::srpc {
namespace {

// Refused connections that may still be saying goodbye; beyond, they are dropped without a word.
constexpr size_t kMaxRefusing = 64;
// How the names of limited clients begin; others are random, or small numbers.
constexpr std::array<uint8_t, 6> kLimited = {'l', 'i', 'm', 'i', 't', 0xed};
constexpr std::array<uint8_t, 6> kLeased = {'l', 'e', 'a', 's', 'e', 0xed};

}  // namespace

Server::Server(Loop& loop, Registry& registry, mem::Pool& pool, ServerOptions options)
    : loop_(loop),
      pool_(pool),
      options_(options),
      methods_(registry),
      metrics_(std::make_unique<ServerMetrics>(registry)),
      sequences_(loop, registry, options.sequences, pool.total_bytes()),
      empty_(loop),
      serves_none_(loop) {
  ASSERT(options_.poll_group < options_.poll_groups);
  ASSERT(options_.credits > 0 && options_.max_calls > 0);
  ASSERT(options_.max_data <= kMaxData && options_.byte_credits >= options_.max_data);
  // A request larger than what is kept for requests could wait for clients, which may wait for us; one that needs most
  // of the memory would wait for nearly everybody else to end.
  const size_t most = pool.request_bytes() > 0 ? pool.request_bytes() : pool.total_bytes() / 2;
  options_.max_data = static_cast<uint32_t>(std::min<size_t>(options_.max_data, most));
  empty_.set();
  serves_none_.set();
}

Server::~Server() {
  ASSERT(connections_.empty());
  ASSERT(calls_running_ == 0);
}

ServerConnection& Server::add_connection(std::unique_ptr<Endpoint> endpoint) {
  const uint64_t number = next_connection_++;
  auto connection = std::make_unique<ServerConnection>(*this, number, std::move(endpoint));
  empty_.reset();
  return *connections_.emplace(number, std::move(connection)).first->second;
}

void Server::accept(std::unique_ptr<Endpoint> endpoint) { accept_from_user(std::move(endpoint), std::nullopt); }

void Server::accept_from_user(std::unique_ptr<Endpoint> endpoint, std::optional<uid_t> user) {
  metrics_->accepted.add();
  if (is_full() || (draining_ && !handing_over_)) return refuse(std::move(endpoint));
  ServerConnection& connection = add_connection(std::move(endpoint));
  connection.set_user(user);
  connection.start();
}

void Server::adopt(std::unique_ptr<Endpoint> endpoint, const Introduction& introduction) {
  metrics_->accepted.add();
  if (is_full() || draining_) return refuse(std::move(endpoint));
  add_connection(std::move(endpoint)).start_placed(introduction);
}

void Server::refuse(std::unique_ptr<Endpoint> endpoint) {
  if (connections_.size() >= options_.max_connections + kMaxRefusing) {
    metrics_->closed[static_cast<size_t>(CloseReason::refused)]->add();
    return;
  }
  ServerConnection& connection = add_connection(std::move(endpoint));
  connection.start();
  connection.close({CloseReason::refused, why_refused()});
}

std::string Server::why_refused() const {
  if (handing_over_) return "this poll group is stopping";
  return draining_ ? "the server is stopping" : "this poll group has reached its connection limit";
}

void Server::count_served(int change) {
  served_ += static_cast<uint32_t>(change);
  served_ > 0 ? serves_none_.reset() : serves_none_.set();
  if (placement_ != nullptr) placement_->publish(options_.poll_group, draining_ ? Placement::kTakesNone : served_);
}

void Server::on_connection_closed(const ServerConnection& connection, const Close& close) {
  metrics_->closed[static_cast<size_t>(close.reason)]->add();
  switch (close.reason) {
    case CloseReason::done:
    case CloseReason::draining:
    case CloseReason::peer_closed:
      LOG(debug, "connection from {}: {}", connection.peer(), close.to_string());
      return;
    default:
      break;
  }
  if (const auto left_out = closed_log_.open(loop_.now())) {
    LOG(info, "connection from {} closed: {}{}", connection.peer(), close.to_string(), *left_out);
  }
}

void Server::remove(ServerConnection& connection) {
  // In a later round: it is called from inside the connection.
  auto node = connections_.extract(connection.number());
  ASSERT(!node.empty());
  if (connection.is_served()) count_served(-1);
  loop_.post([](void* gone) { delete static_cast<ServerConnection*>(gone); }, node.mapped().release());
  removed_.set();
  if (connections_.empty()) empty_.set();
}

void Server::close_connections(const Close& why) {
  // Closing and cancelling remove nothing before a later round.
  for (auto& [number, connection] : connections_) {
    // Nobody can come back for what runs when the server ends.
    draining_ ? connection->cancel_calls(Errc::cancelled) : connection->lose_calls();
    connection->close(why);
  }
}

void Server::close_where(bool (ServerConnection::*applies)() const, const Close& why) {
  for (auto& [number, connection] : connections_) {
    if (!(*connection.*applies)()) continue;
    connection->lose_calls();
    connection->close(why);
  }
}

void Server::close_plain() {
  close_where(&ServerConnection::is_plain_beyond_loopback, {CloseReason::tls_failed, "this server now requires TLS"});
}

void Server::close_unauthenticated() {
  close_where(&ServerConnection::is_unauthenticated,
              {CloseReason::not_authenticated, "this server now requires the cluster key"});
}

Id128 limited_client(Rng& rng) {
  Id128 client = Id128::random(rng);
  std::ranges::copy(kLimited, client.bytes.begin());  // cairn-allow(memcpy): an identifier
  return client;
}

bool is_limited(const Id128& client) {
  return std::ranges::equal(kLimited, std::span(client.bytes).first(kLimited.size())) || is_leased(client);
}

Id128 leased_client(Rng& rng) {
  Id128 client = Id128::random(rng);
  std::ranges::copy(kLeased, client.bytes.begin());  // cairn-allow(memcpy): an identifier
  return client;
}

bool is_leased(const Id128& client) {
  return std::ranges::equal(kLeased, std::span(client.bytes).first(kLeased.size()));
}

Time Server::served_until(const Id128& client) const {
  if (!is_limited(client)) return Time::never();
  const auto found = limits_.find(client);
  return found == limits_.end() ? Time() : found->second;
}

void Server::serve_until(Id128 client, Time until) {
  ASSERT(is_limited(client));
  // Nobody expels a leased client.
  std::erase_if(limits_, [this](const auto& limit) { return is_leased(limit.first) && limit.second <= loop_.now(); });
  limits_[client] = until;
  for (auto& [number, connection] : connections_) {
    if (connection->client_id() == client) connection->serve_until(until);
  }
}

Task<void> Server::expel(Id128 client) {
  limits_.erase(client);
  const auto is_his = [client](const auto& item) { return item.second->client_id() == client; };
  for (auto& [number, connection] : connections_) {
    if (connection->client_id() == client)
      connection->close({CloseReason::connection_lost, "this client's session has been revoked"});
  }
  while (std::ranges::any_of(connections_, is_his)) {
    removed_.reset();
    (void)co_await removed_.wait();
  }
}

void Server::drain_superseded() {
  for (auto& [number, connection] : connections_) {
    if (connection->has_superseded_key()) connection->announce_drain();
  }
}

void Server::close_superseded() {
  close_where(&ServerConnection::has_superseded_key, {CloseReason::connection_lost, "the cluster key has changed"});
}

std::vector<std::string> Server::superseded_peers() const {
  std::vector<std::string> peers;
  for (const auto& [number, connection] : connections_) {
    if (connection->has_superseded_key()) peers.push_back(connection->peer());
  }
  return peers;
}

Task<void> Server::hand_over(Time deadline) {
  draining_ = handing_over_ = true;
  count_served(0);
  for (auto& [number, connection] : connections_) connection->announce_drain();
  Deadline until(loop_, deadline);
  while (served_ > 0) {
    if (!co_await serves_none_.wait(until.token())) break;
  }
  for (auto& [number, connection] : connections_) {
    if (!connection->is_served()) continue;
    connection->cancel_calls(Errc::cancelled);
    connection->close({CloseReason::draining, "the poll group is shutting down"});
  }
  while (served_ > 0) (void)co_await serves_none_.wait();
  sequences_.clear();
}

Task<void> Server::drain(Time deadline) {
  draining_ = true;
  handing_over_ = false;
  count_served(0);
  for (auto& [number, connection] : connections_) connection->announce_drain();
  Deadline until(loop_, deadline);
  while (!connections_.empty()) {
    if (!co_await empty_.wait(until.token())) break;
  }
  close_connections({CloseReason::draining, "the server is shutting down"});
  do {
    while (!connections_.empty()) (void)co_await empty_.wait();
    sequences_.clear();
    // Those removed last are freed in the round after, in which an open listener may bring another to refuse.
    co_await loop_.yield();
  } while (!connections_.empty());
}

}  // namespace cairn::srpc
