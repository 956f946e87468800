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

Task<Result<NodeIdentity>> identify(srpc::Channel* channel, Time deadline, CancelToken cancel) {
  CO_TRY(co_await channel->wait_attempt(cancel));
  CO_TRY(const auto reply, co_await channel->call<methods::Identify>({}, {.deadline = deadline, .cancel = cancel}));
  co_return NodeIdentity::decode(reply.tail);
}

// Every release with clusters responds to a ping from epoch 0 with its map, unless that is too large for one message.
Task<Result<mem::BufChain>> ping_for_map(srpc::Channel* channel, Time deadline, CancelToken cancel) {
  CO_TRY(co_await channel->wait_attempt(cancel));
  CO_TRY(auto reply,
         co_await channel->call<methods::Ping>({.meta = {.epoch = 0}}, {.deadline = deadline, .cancel = cancel}));
  co_return std::move(reply.data);
}

template <typename Findings, typename Ask>
Result<Findings> with_own_reactor(const control::ClusterMap& map, const srpc::KeyRing& keys, bool tls, Ask ask) {
  TRY(const auto host,
      srpc::ReactorHost::create({.mode = Mode::economy, .wake_cost = microseconds(50), .memory = size_t{16} << 20}));
  srpc::tcp::AutoTls automatic{.required = map.encrypts_network};
  const auto connect = [&](const std::string& address) -> std::unique_ptr<srpc::Connector> {
    const Address to = Address::parse(address).value_or(Address());
    if (tls) return host->connector(to, srpc::Way::tcp, &keys);
    return std::make_unique<srpc::tcp::AutoTlsConnector>(host->tcp(), keys, automatic, to);
  };
  NodeProbe probe({.loop = host->reactor(), .metrics = host->metrics(), .keys = keys, .connect = connect});
  return ask(*host, probe);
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
  auto identity = co_await identify(channel.get(), deadline, until.token());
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

Task<void> NodeProbe::ask_format(const control::NodeEntry* node, Id128 cluster, Time deadline,
                                 upgrade::RespondingNodes* found) {
  const std::unique_ptr<srpc::Channel> channel = open(node->address);
  Deadline responds(context_.loop, deadline);
  if (auto bytes = co_await ping_for_map(channel.get(), deadline, responds.token())) {
    Deadline sends(context_.loop, context_.loop.now() + kProbeMapTime);
    const auto map = co_await replica::receive_map(channel.get(), *std::move(bytes), sends.token());
    // A node that runs counts as old unless it has shown a current map.
    if (!map) found->old.push_back(node->name);
    if (map && map->cluster == cluster) found->has_migrated_node = true;
  } else if (channel->connected() && (channel->features() & replica::kThisReleaseBits) != replica::kThisReleaseBits) {
    found->old.push_back(node->name);  // It is starting or stopping.
  }
  co_await channel->close();
}

Task<upgrade::RespondingNodes> NodeProbe::ask_formats(const control::ClusterMap* map, Id128 self, Duration timeout) {
  upgrade::RespondingNodes found;
  Scope asking(context_.loop);
  for (const control::NodeEntry& node : map->nodes) {
    if (node.id == self) continue;
    asking.spawn(&NodeProbe::ask_format, this, &node, map->cluster, context_.loop.now() + timeout, &found);
  }
  co_await asking.join();
  std::ranges::sort(found.old);
  co_return found;
}

Result<ProbeFindings> probe_before_start(std::set<std::string> addresses, const control::ClusterMap& map,
                                         const srpc::KeyRing& keys, bool tls, Duration timeout) {
  if (addresses.empty()) return ProbeFindings();
  return with_own_reactor<ProbeFindings>(map, keys, tls, [&](srpc::ReactorHost& host, NodeProbe& probe) {
    return host.run(&NodeProbe::ask, &probe, std::move(addresses), &map, timeout, CancelToken());
  });
}

Result<upgrade::RespondingNodes> probe_formats(const control::ClusterMap& map, Id128 self, const srpc::KeyRing& keys,
                                               bool tls, Duration timeout) {
  return with_own_reactor<upgrade::RespondingNodes>(map, keys, tls, [&](srpc::ReactorHost& host, NodeProbe& probe) {
    return host.run(&NodeProbe::ask_formats, &probe, &map, self, timeout);
  });
}

}  // namespace cairn::cluster
