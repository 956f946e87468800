#include "cluster/addresses/node_probe.h"

#include <algorithm>

#include "cluster/messages.pb.h"
#include "cluster/methods.h"
#include "control/sealed_message.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"
#include "replica/old_clients.h"
#include "srpc/reactor_host.h"
#include "srpc/tcp/auto_tls.h"

namespace cairn::cluster {
namespace {

constexpr uint8_t kIdentitySeal = 0x79;
constexpr uint8_t kIdentityVersion = 1;
constexpr Duration kProbeMapTime = seconds(10);

Task<Result<NodeIdentity>> identify(srpc::Channel* channel, std::string address, Id128 cluster, Time deadline,
                                    CancelToken cancel) {
  CO_TRY(co_await channel->wait_attempt(cancel));
  const auto reply = co_await channel->call<methods::Identify>({}, {.deadline = deadline, .cancel = cancel});
  if (reply) co_return NodeIdentity::decode(reply->tail);
  if (reply.code() != Errc::unsupported) co_return reply.error();
  // An older release. With this epoch it sends no map.
  CO_TRY(const auto pong, co_await channel->call<methods::Ping>({.meta = {.epoch = UINT64_MAX}},
                                                                {.deadline = deadline, .cancel = cancel}));
  co_return NodeIdentity{.cluster = cluster,
                         .epoch = pong.meta.epoch,
                         .node = {.id = pong.meta.node, .name = {}, .address = std::move(address)}};
}

}  // namespace

std::string NodeIdentity::encode() const {
  proto::Identity message;
  message.set_cluster(control::id_bytes(cluster));
  message.set_epoch(epoch);
  message.set_node(control::id_bytes(node.id));
  message.set_address(node.address);
  message.set_etcd_client(node.etcd_client);
  message.set_etcd_peer(node.etcd_peer);
  return control::seal_message(kIdentitySeal, kIdentityVersion, message);
}

Result<NodeIdentity> NodeIdentity::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "node identity";
  TRY(const auto message, control::unseal_message<proto::Identity>(kIdentitySeal, kIdentityVersion, kWhat, bytes));
  if (!Address::parse(message.address()) || !Address::parse(message.etcd_client()) ||
      !Address::parse(message.etcd_peer())) {
    return Error(Errc::corrupt, "node identity: an address is malformed");
  }
  TRY(const Id128 cluster, control::parse_id(message.cluster(), kWhat));
  TRY(const Id128 node, control::parse_id(message.node(), kWhat));
  return NodeIdentity{.cluster = cluster,
                      .epoch = message.epoch(),
                      .node = {.id = node,
                               .name = {},
                               .address = message.address(),
                               .etcd_client = message.etcd_client(),
                               .etcd_peer = message.etcd_peer()}};
}

bool ProbeFindings::has_twin_of(const control::NodeEntry& self) const {
  return std::ranges::any_of(nodes, [&](const auto& item) {
    return item.second.node.id == self.id && item.second.node.address != self.address;
  });
}

std::unique_ptr<srpc::Channel> NodeProbe::open(const std::string& address) {
  return std::make_unique<srpc::Channel>(context_.loop, context_.metrics, context_.connect(address),
                                         srpc::ChannelOptions{.poll_group = 0,
                                                              .client_id = Id128::random(context_.loop.rng()),
                                                              .keys = &context_.keys,
                                                              .protocol = replica::kClusterProtocol});
}

Task<void> NodeProbe::ask_one(std::string address, Id128 cluster, Time deadline, CancelToken cancel,
                              ProbeFindings* findings) {
  const std::unique_ptr<srpc::Channel> channel = open(address);
  Deadline until(context_.loop, deadline, cancel);
  auto identity = co_await identify(channel.get(), address, cluster, deadline, until.token());
  // With TLS, a wrong key is a protocol error.
  if (identity.code() == Errc::unauthenticated || identity.code() == Errc::protocol_error) ++findings->refusals;
  if (identity && identity->cluster == cluster) findings->nodes[address] = *std::move(identity);
  co_await channel->close();
}

Task<ProbeFindings> NodeProbe::ask(std::set<std::string> addresses, const control::ClusterMap* map, Duration timeout,
                                   CancelToken cancel) {
  ProbeFindings findings;
  Scope asking(context_.loop);
  for (const std::string& address : addresses) {
    asking.spawn(&NodeProbe::ask_one, this, address, map->cluster, context_.loop.now() + timeout, cancel, &findings);
  }
  co_await asking.join();
  const auto newest = std::ranges::max_element(findings.nodes, {}, [](const auto& item) { return item.second.epoch; });
  if (newest == findings.nodes.end() || newest->second.epoch <= map->epoch) co_return findings;
  const std::unique_ptr<srpc::Channel> channel = open(newest->first);
  Deadline until(context_.loop, context_.loop.now() + kProbeMapTime, cancel);
  auto fetched = co_await replica::fetch_map(channel.get(), map, until.token());
  if (fetched && *fetched && (*fetched)->cluster == map->cluster) findings.newer_map = *std::move(fetched);
  co_await channel->close();
  co_return findings;
}

Result<ProbeFindings> probe_before_start(std::set<std::string> addresses, const control::ClusterMap& map,
                                         const srpc::KeyRing& keys, bool tls, Duration timeout) {
  if (addresses.empty()) return ProbeFindings();
  TRY(const auto host,
      srpc::ReactorHost::create({.mode = Mode::economy, .wake_cost = microseconds(50), .memory = size_t{16} << 20}));
  srpc::tcp::AutoTls automatic{.required = map.encrypts_network};
  const auto connect = [&](const std::string& address) -> std::unique_ptr<srpc::Connector> {
    const Address to = Address::parse(address).value_or(Address());
    if (tls) return host->connector(to, srpc::Way::tcp, &keys);
    return std::make_unique<srpc::tcp::AutoTlsConnector>(host->tcp(), keys, automatic, to);
  };
  NodeProbe probe({.loop = host->reactor(), .metrics = host->metrics(), .keys = keys, .connect = connect});
  return host->run(&NodeProbe::ask, &probe, std::move(addresses), &map, timeout, CancelToken());
}

}  // namespace cairn::cluster
