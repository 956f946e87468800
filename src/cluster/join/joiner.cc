#include "cluster/join/joiner.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "reactor/deadline.h"
#include "reactor/host_name.h"
#include "replica/old_clients.h"
#include "replica/small_or_data.h"
#include "srpc/reactor_host.h"
#include "srpc/tcp/auto_tls.h"

namespace cairn::cluster {
namespace {

constexpr Duration kJoinConnectTimeout = seconds(5);
constexpr Duration kJoinCallTimeout = seconds(20);

Task<Result<Invitation>> call_join(srpc::ReactorHost* host, srpc::Channel* channel, const JoinToken* token) {
  Reactor& reactor = host->reactor();
  Deadline connecting(reactor, reactor.now() + kJoinConnectTimeout);
  CO_TRY(co_await channel->wait_attempt(connecting.token()));
  const methods::JoinRequest request = token->request(reactor.rng());
  srpc::Message<methods::JoinRequest> message{.meta = request};
  if (token->renews) message.tail = methods::kRenewTail;
  CO_TRY(const auto reply,
         co_await channel->call<methods::Join>(std::move(message), {.deadline = reactor.now() + kJoinCallTimeout}));
  co_return open_invitation(replica::metadata_bytes(reply.data), token->secret, request.nonce);
}

Task<Result<Invitation>> ask_node(srpc::ReactorHost* host, const JoinToken* token, Address node, bool tls) {
  const srpc::KeyRing keys({token->guest_key});
  srpc::tcp::AutoTls automatic;
  auto connector = tls ? host->connector(node, srpc::Way::tcp, &keys)
                       : std::make_unique<srpc::tcp::AutoTlsConnector>(host->tcp(), keys, automatic, node);
  srpc::Channel channel(host->reactor(), host->metrics(), std::move(connector),
                        {.poll_group = 0,
                         .client_id = Id128::random(host->reactor().rng()),
                         .keys = &keys,
                         .protocol = replica::kClusterProtocol});
  auto invitation = co_await call_join(host, &channel, token);
  co_await channel.close();
  co_return invitation;
}

}  // namespace

Result<Invitation> fetch_invitation(const JoinToken& token, bool tls) {
  TRY(const auto host,
      srpc::ReactorHost::create({.mode = Mode::economy, .wake_cost = microseconds(50), .memory = size_t{16} << 20}));
  std::vector<std::string> failures;
  for (const std::string& address : token.addresses) {
    const Result<Address> node = resolve_endpoint(address);
    auto invitation = node ? host->run(&ask_node, host.get(), &token, *node, tls) : Result<Invitation>(node.error());
    if (invitation || invitation.code() == Errc::permission_denied) return invitation;
    const Error& error = invitation.error();
    failures.push_back(fmt::format("{}: {}", address,
                                   error.code() == Errc::unauthenticated
                                       ? "not a node of the token's cluster, or its keys were rotated"
                                   : error.code() == Errc::timed_out ? "no response"
                                                                     : error.message()));
  }
  return Error(Errc::unavailable,
               fmt::format("can't join through any address in the token ({}); check that the cluster is running and "
                           "reachable, or get a new token with: cairn cluster token",
                           fmt::join(failures, "; ")));
}

}  // namespace cairn::cluster
