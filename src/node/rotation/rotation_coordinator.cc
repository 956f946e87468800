#include "node/rotation/rotation_coordinator.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <optional>
#include <set>
#include <utility>

#include "base/hex.h"
#include "base/log.h"
#include "base/sha256.h"
#include "cluster/join/token.h"
#include "cluster/map_changes.h"
#include "cluster/methods.h"
#include "node/rotation/key_file_watch.h"
#include "reactor/turn.h"
#include "replica/old_clients.h"
#include "replica/small_or_data.h"

namespace cairn::node {
namespace {

constexpr Duration kRotationCallTime = seconds(120);
constexpr Duration kClientReturnTime = seconds(2);

Result<void> check_s3_choice(const admin::KeyRotator::Options& options, const cluster::PendingWork& pending) {
  if (pending.revoke_s3 && options.keep_s3) {
    return Error(Errc::condition_failed,
                 "the unfinished rotation revokes the secrets of S3 clients; give the clients other keys, and finish "
                 "it without --keep-s3");
  }
  if (pending.revoke_s3 || options.s3_risk.empty()) return {};
  return Error(Errc::condition_failed,
               fmt::format("S3 clients may fail, because {}. Add --revoke-s3 to replace their secrets anyway, as is "
                           "needed after a leak, or --keep-s3 to leave them valid",
                           options.s3_risk));
}

// Each device has the new secrets from the first phase on.
std::string hash_of_device_ids(const control::ClusterMap& map) {
  std::set<std::string> ids;
  for (const control::DeviceEntry& device : map.devices) ids.insert(device.id.to_string());
  return to_hex(sha256(fmt::format("{}", fmt::join(ids, ""))));
}

}  // namespace

RotationCoordinator::RotationCoordinator(const NodeContext& node, NodeSecrets& secrets)
    : node_(node), part_(node.parts.first()), secrets_(secrets), metrics_(part_.registry()) {
  part_.storage().server().register_method<cluster::methods::Rotate>(
      *this, &RotationCoordinator::on_request,
      {.max_concurrent = 4, .max_data = 65536, .slow_call = kRotationCallTime});
}

Task<void> RotationCoordinator::drain() {
  stopping_.cancel(Errc::closed);
  (void)co_await advancing_.take();
  advancing_.give();
}

Task<Result<admin::KeyRotator::Progress>> RotationCoordinator::advance(Options options) {
  if (!node_.serving.load()) co_return Error(Errc::unavailable, "the node is starting or stopping");
  CO_TRY(co_await advancing_.take(1, stopping_));
  const Turn turn(advancing_);
  Progress progress{.secrets = {"the cluster key", "the admin token"}};
  if (map().is_cluster())
    progress.secrets.insert(progress.secrets.end(), {"all join tokens", "etcd's certificate authority"});
  Nodes nodes = map().nodes;
  for (const std::string& name : options.without) {
    CO_TRY(const control::NodeEntry absent, cluster::find_node(map(), name));
    if (std::erase_if(nodes, [&](const control::NodeEntry& one) { return one.id == absent.id; }) == 0) continue;
    const Reply reply = co_await ask(absent, cluster::RotationMessage());
    if (reply) {
      co_return Error(Errc::condition_failed,
                      fmt::format("node {} is up; stop it, or do not name it in --without", absent.name));
    }
    progress.left_out.push_back(absent.name);
  }
  CO_TRY(cluster::RotationMessage taken, co_await take_next_step(nodes, options));
  if (taken.rotation->phase == cluster::RotationPhase::finished && taken.pending.repeat) {
    LOG(info, "rotating the keys once more, because the new secrets may have left the cluster");
    CO_TRY(taken, co_await take_next_step(nodes, options));
  }
  progress.phase = taken.rotation->phase;
  progress.admin_token = taken.rotation->admin_token;
  progress.revoke_s3 = taken.pending.revoke_s3;
  co_return progress;
}

Task<Result<void>> RotationCoordinator::conclude(Options options) {
  if (!node_.serving.load()) co_return Error(Errc::unavailable, "the node is stopping");
  CO_TRY(co_await advancing_.take(1, stopping_));
  const Turn turn(advancing_);
  Nodes nodes = map().nodes;
  for (const std::string& name : options.without) {
    CO_TRY(const control::NodeEntry absent, cluster::find_node(map(), name));
    std::erase_if(nodes, [&](const control::NodeEntry& one) { return one.id == absent.id; });
  }
  const cluster::RotationMessage request{.conclude = true};
  co_return co_await ask_all(std::move(nodes), request);
}

Task<RotationCoordinator::Reply> RotationCoordinator::take_next_step(Nodes nodes, Options options) {
  CO_TRY(cluster::RotationMessage next, co_await choose_step(nodes, options.revoke_s3));
  CO_TRY(check_s3_choice(options, next.pending));
  next.pending.add({.unfinished = true, .revoke_s3 = !options.keep_s3, .after_leak = options.revoke_s3});
  // All nodes record this before any takes the step, since any of them may be left out later.
  const cluster::RotationMessage intent{.pending = next.pending};
  CO_TRY(co_await ask_all(nodes, intent));
  if (next.rotation->phase == cluster::RotationPhase::retired) CO_TRY(co_await check_clients(nodes, options.force));
  CO_TRY(co_await ask_all(nodes, next));
  co_return next;
}

Task<Result<void>> RotationCoordinator::ask_all(Nodes nodes, cluster::RotationMessage request) {
  for (const control::NodeEntry& node : nodes) {
    const Reply reply = co_await ask(node, request);
    if (!reply) co_return Error(reply.code(), reply.error().message() + "; run this again to continue the rotation");
  }
  co_return Result<void>();
}

Task<RotationCoordinator::Reply> RotationCoordinator::choose_step(Nodes nodes, bool after_leak) {
  cluster::RotationMessage next;
  std::set<std::string> ids;
  std::vector<std::optional<cluster::Rotation>> completed;
  completed.reserve(nodes.size());
  for (const control::NodeEntry& node : nodes) {
    const Reply reply = co_await ask(node, cluster::RotationMessage());
    if (!reply) {
      co_return Error(Errc::condition_failed,
                      fmt::format("{}; start it and run this again, or add --without {}, after which it needs a new "
                                  "join token to return",
                                  reply.error().message(), node.name));
    }
    completed.push_back(reply->rotation);
    next.pending.add(reply->pending);
    ids.insert(node.id.to_string());
  }
  const std::string participants = fmt::format("{}{}", fmt::join(ids, ""), hash_of_device_ids(map()));
  if (cluster::needs_fresh_rotation(completed, participants)) next.pending.repeat = true;
  CO_TRY(next.rotation, cluster::next_rotation_step(completed));
  // The secrets of a routine rotation that has begun may be part of the leak.
  if (next.rotation && after_leak && !next.pending.after_leak) next.pending.repeat = true;
  if (next.rotation) co_return next;
  // The others could be running, and begin a rotation of their own.
  if (2 * nodes.size() <= map().nodes.size()) {
    co_return Error(Errc::condition_failed,
                    "a rotation needs more than half of the nodes; start the others, or remove those that are lost");
  }
  CO_TRY(next.rotation, co_await secrets_.generate());
  next.rotation->participants = participants;
  co_return next;
}

// Whoever reconnects with the old key does not have the new one.
Task<Result<void>> RotationCoordinator::check_clients(Nodes nodes, bool force) {
  CO_TRY(co_await node_.home().sleep(kKeyFileInterval * 2, stopping_));
  const cluster::RotationMessage reconnect{.reconnect = true};
  for (const control::NodeEntry& node : nodes) CO_TRY(co_await ask(node, reconnect));
  CO_TRY(co_await node_.home().sleep(kClientReturnTime, stopping_));
  std::set<std::string> clients;
  for (const control::NodeEntry& node : nodes) {
    CO_TRY(const cluster::RotationMessage reply, co_await ask(node, cluster::RotationMessage()));
    clients.insert(reply.old_clients.begin(), reply.old_clients.end());
  }
  if (clients.empty()) co_return Result<void>();
  const std::string names = fmt::format("{}", fmt::join(clients, ", "));
  if (force) {
    LOG(warn, "the rotation of the keys locks out these clients: {}", names);
    co_return Result<void>();
  }
  co_return Error(Errc::condition_failed,
                  fmt::format("the rotation is paused, because mounts, volume daemons or gateway processes still use "
                              "the old cluster key: {}. Copy {}/cluster_key over their key files, and run this again; "
                              "or add --force to lock them out",
                              names, node_.directory.absolute_path()));
}

Task<RotationCoordinator::Reply> RotationCoordinator::ask(control::NodeEntry node, cluster::RotationMessage request) {
  Reply reply = cluster::RotationMessage();
  if (node.id == node_.id()) {
    reply = co_await secrets_.serve(std::move(request));
  } else {
    srpc::Channel channel(node_.home(), metrics_, part_.storage().connectors().make(node, 0),
                          {.poll_group = 0,
                           .client_id = Id128::random(node_.rng),
                           .connect_timeout = seconds(3),
                           .keepalive = seconds(2),
                           .silence_timeout = seconds(10),
                           .keys = &part_.keys(),
                           .protocol = replica::kClusterProtocol});
    reply = co_await call(&channel, node.id, std::move(request));
    co_await channel.close();
  }
  if (reply) co_return reply;
  co_return std::move(reply).error().with_context(fmt::format("node {} at {}", node.name, node.address));
}

Task<RotationCoordinator::Reply> RotationCoordinator::call(srpc::Channel* channel, Id128 node,
                                                           cluster::RotationMessage request) {
  if (!co_await channel->wait_attempt(stopping_)) co_return Error(Errc::unavailable, "it is down, or has other keys");
  srpc::Message<Id128> message{.meta = node};
  CO_TRY(message.data, co_await encrypt(std::move(request), node));
  const Time deadline = node_.home().now() + kRotationCallTime;
  CO_TRY(const auto reply, co_await channel->call<cluster::methods::Rotate>(
                               std::move(message), {.deadline = deadline, .cancel = stopping_}));
  co_return decrypt(reply.data, node);
}

Task<Result<srpc::Message<srpc::None>>> RotationCoordinator::on_request(srpc::CallContext& /*context*/,
                                                                        srpc::Message<Id128> request) {
  if (request.meta != node_.id()) co_return Error(Errc::unavailable, "a different node responds at its address");
  CO_TRY(cluster::RotationMessage asked, decrypt(request.data, node_.id()));
  CO_TRY(cluster::RotationMessage served, co_await secrets_.serve(std::move(asked)));
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await encrypt(std::move(served), node_.id()));
  co_return reply;
}

Task<Result<mem::BufChain>> RotationCoordinator::encrypt(cluster::RotationMessage message, Id128 node) {
  CO_TRY(const std::string sealed, cluster::encrypt_secrets(message.encode(), part_.keys().proving(), node, node_.rng));
  co_return co_await replica::metadata_chain(&part_.pool(), sealed, mem::Purpose::internal, stopping_);
}

RotationCoordinator::Reply RotationCoordinator::decrypt(const mem::BufChain& data, Id128 node) const {
  const std::string sealed = replica::metadata_bytes(data);
  for (const srpc::SharedKey& key : part_.keys().accepted()) {
    if (const auto plain = cluster::decrypt_secrets(sealed, key, node)) return cluster::RotationMessage::decode(*plain);
  }
  return Error(Errc::permission_denied, "it has other keys");
}

}  // namespace cairn::node
