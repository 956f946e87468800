#include "node/rotation/node_secrets.h"

#include <set>

#include "admin/secrets.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "node/directory/files.h"
#include "node/directory/ready_file.h"
#include "reactor/backoff.h"
#include "reactor/offload.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr const char* kRotationAlarm = health_code::kRotationUnfinished;
constexpr Duration kEtcdReturnTime = seconds(20);
// A client sends nothing new until its calls in flight have ended, and some of those wait for events.
constexpr Duration kOldConnectionGrace = milliseconds(500);
constexpr size_t kMaxOldClients = 20;

}  // namespace

NodeSecrets::NodeSecrets(const NodeContext& node, Enrolment& enrolment, ClusterAgent& agent, NodeRecords& records,
                         std::string ready_file)
    : node_(node), enrolment_(enrolment), agent_(agent), records_(records), ready_file_(std::move(ready_file)) {
  records.before_add([this](Id128 device) { return note_device(device); });
  const std::string path = node.directory.rotation_path();
  if (!exists(path)) return;
  const auto record = cluster::RotationMessage::decode(read_small_file(path).value_or(""));
  if (record) {
    completed_ = record->rotation;
    pending_ = record->pending;
    sequence_ = record->sequence;
  } else {
    LOG(warn, "{} is unusable ({}); run: cairn cluster rotate-keys", path, record.error().message());
  }
  agent.set_rotating_keys(completed_.has_value());
}

Task<Result<void>> NodeSecrets::start() {
  publish();
  co_return Result<void>();
}

Task<void> NodeSecrets::drain() {
  stopping_.cancel(Errc::closed);
  (void)co_await serving_.take();
  serving_.give();
}

void NodeSecrets::publish() {
  std::string own = node_.directory.admin_token();
  std::string other = completed_ && completed_->phase >= cluster::RotationPhase::added ? completed_->admin_token : "";
  if (completed_ && completed_->phase >= cluster::RotationPhase::switched) own.swap(other);
  token_sink_(std::move(own), std::move(other));
  agent_.set_rotating_keys(completed_.has_value());
  Alarms& alarms = node_.alarms();
  if (!completed_ && !pending_.unfinished) return alarms.clear(kRotationAlarm);
  alarms.raise(kRotationAlarm, {.code = kRotationAlarm,
                                .what = "a rotation of the keys has not finished",
                                .danger = completed_ ? "the old secrets may still work, and no node can join"
                                                     : "some old secrets may still work",
                                .cure = pending_.after_leak  ? "cairn cluster rotate-keys --revoke-s3"
                                        : pending_.revoke_s3 ? "cairn cluster rotate-keys"
                                                             : "cairn cluster rotate-keys --keep-s3"});
}

Task<Result<cluster::Rotation>> NodeSecrets::generate() {
  const uint64_t generation =
      co_await offload(enrolment_.thread(), node_.home(), [this] { return enrolment_.key_generation(); });
  // Also on a single node, which may form a cluster before the rotation ends.
  CO_TRY(cluster::Certificate authority, co_await node_.blocking([] { return cluster::make_authority(); }));
  co_return cluster::Rotation{.generation = generation + 1,
                              .cluster_key = srpc::SharedKey::random(node_.rng),
                              .admin_token = admin::random_token(node_.rng),
                              .authority = std::move(authority)};
}

Task<Result<cluster::RotationMessage>> NodeSecrets::serve(cluster::RotationMessage request) {
  if (!node_.serving.load()) co_return Error(Errc::unavailable, "it is starting or stopping");
  CO_TRY(co_await serving_.take(1, stopping_));
  const Turn turn(serving_);
  if (request.rotation) agent_.set_rotating_keys(true);
  const Result<void> applied = co_await apply(request);
  publish();
  CO_TRY(applied);
  if (request.reconnect) co_await end_old_connections();
  cluster::RotationMessage reply{.rotation = completed_, .pending = pending_};
  reply.old_clients = co_await old_clients();
  co_return reply;
}

// A new device may leave again before the rotation continues, and the map would then show no trace of it.
Task<Result<void>> NodeSecrets::note_device(Id128 device) {
  if (node_.map().find_device(device) != nullptr) co_return Result<void>();
  CO_TRY(co_await serving_.take(1, stopping_));
  const Turn turn(serving_);
  if (!completed_ || pending_.repeat) co_return Result<void>();
  cluster::PendingWork pending = pending_;
  pending.repeat = true;
  co_return co_await save(completed_, pending);
}

Task<Result<void>> NodeSecrets::apply(cluster::RotationMessage request) {
  cluster::PendingWork pending = pending_;
  pending.add(request.pending);
  // A rotation that has begun meanwhile inherits the work.
  if (request.conclude && !completed_) pending = cluster::PendingWork();
  if (pending != pending_) CO_TRY(co_await save(completed_, pending));
  if (request.rotation) CO_TRY(co_await take_step(*request.rotation));
  co_return Result<void>();
}

Task<Result<void>> NodeSecrets::take_step(cluster::Rotation step) {
  if (completed_ && !completed_->has_secrets_of(step)) co_return Error(Errc::busy, "another rotation has begun");
  if (completed_ && completed_->phase >= step.phase) co_return Result<void>();
  const bool ends = step.phase == cluster::RotationPhase::finished;
  if (!ends && step.phase != cluster::RotationPhase::prepared) CO_TRY(co_await use_secrets(step));
  std::optional<cluster::Rotation> completed = step;
  cluster::PendingWork pending = pending_;
  if (ends) {
    completed.reset();
    pending.repeat = false;
  }
  CO_TRY(co_await save(std::move(completed), pending));
  LOG(info, "rotation of the keys: {}", cluster::phase_name(step.phase));
  co_return Result<void>();
}

Task<Result<void>> NodeSecrets::save(std::optional<cluster::Rotation> completed, cluster::PendingWork pending) {
  const cluster::RotationMessage record{.rotation = completed, .pending = pending, .sequence = ++sequence_};
  const auto store = [&] { return write_file_durably(node_.directory.rotation_path(), record.encode(), 0600); };
  CO_TRY(co_await node_.blocking(store));
  CO_TRY(co_await records_.rewrite());
  completed_ = std::move(completed);
  pending_ = pending;
  co_return Result<void>();
}

Result<bool> NodeSecrets::store_secrets(const cluster::Rotation& step) {
  DataDirectory& directory = node_.directory;
  const bool retires = step.phase == cluster::RotationPhase::retired;
  TRY(directory.replace_secrets(step.keys_after(directory.cluster_keys()),
                                retires ? step.admin_token : directory.admin_token()));
  if (retires) TRY(update_ready_file(ready_file_, step.admin_token));
  return enrolment_.rotate_authority(step);
}

Task<Result<void>> NodeSecrets::use_secrets(cluster::Rotation step) {
  CO_TRY(const bool restarts_etcd,
         co_await offload(enrolment_.thread(), node_.home(), [&] { return store_secrets(step); }));
  co_await node_.parts.visit([this](Part& part) { part.replace_keys(node_.directory.cluster_keys()); });
  if (step.phase == cluster::RotationPhase::retired) co_await end_old_connections();
  if (restarts_etcd) co_await wait_for_etcd();
  co_return Result<void>();
}

// So that only one member is down at a time. An etcd without a quorum does not hold up the rotation.
Task<void> NodeSecrets::wait_for_etcd() {
  const auto is_serving = [this] {
    cluster::ControlPlane* plane = enrolment_.plane();
    return plane == nullptr || plane->client().is_serving(enrolment_.own_address().node.etcd_client);
  };
  Backoff backoff(node_.home(), {milliseconds(250)}, node_.home().now() + kEtcdReturnTime, stopping_);
  while (co_await backoff.wait()) {
    if (co_await offload(enrolment_.thread(), node_.home(), is_serving)) break;
  }
}

Task<void> NodeSecrets::end_old_connections() {
  co_await node_.parts.visit([](Part& part) { part.storage().server().drain_superseded(); });
  (void)co_await node_.home().sleep(kOldConnectionGrace, stopping_);
  co_await node_.parts.visit([](Part& part) { part.storage().server().close_superseded(); });
}

Task<std::vector<std::string>> NodeSecrets::old_clients() {
  std::set<std::string> hosts;
  co_await node_.parts.visit([&hosts](Part& part) {
    for (const std::string& peer : part.storage().server().superseded_peers()) {
      if (hosts.size() == kMaxOldClients) break;
      hosts.insert(peer.starts_with("shm:") ? "process " + peer.substr(4) + " on a node"
                                            : peer.substr(0, peer.rfind(':')));
    }
  });
  co_return std::vector<std::string>(hosts.begin(), hosts.end());
}

}  // namespace cairn::node
