#include "cluster/recovery/witness.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/health_codes.h"
#include "base/log.h"
#include "cluster/methods.h"
#include "cluster/peer_watch.h"
#include "cluster/recovery/divergence.h"
#include "cluster/survey.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"
#include "replica/small_or_data.h"

namespace cairn::cluster {
namespace {

constexpr Duration kWitnessRound = seconds(1);
constexpr Duration kClosedGateRound = milliseconds(100);
constexpr Duration kMarksConnectTimeout = seconds(1);
constexpr Duration kMarksTimeout = seconds(3);
constexpr Duration kMarksIdleTime = seconds(10);

std::string rollback_key(const Id128& device) { return "rolled_back/" + device.to_string(); }

Alarm rollback_alarm(const control::ClusterMap& map, const Id128& device) {
  const std::string name = device.to_string().substr(0, 8);
  Alarm alarm{
      .code = kRollbackAlarm,
      .what = fmt::format("device {} has gone back to an earlier state, as after the restore of a snapshot", name),
      .danger = "its replicas do not vote until they have caught up with the others",
      .cure =
          "start all other nodes, and run: cairn health --wait 1h; if groups stay without a quorum, restore that "
          "node's latest state if you have it, or else: cairn cluster recover; if clients have written since the "
          "rollback, add --keep NODE to choose one history",
      .device = name};
  const auto sole = std::ranges::count_if(map.groups, [&](const control::GroupEntry& group) {
    // A group that is moving has a second replica, which may be incomplete.
    return !map.code_of(group.pool) && (group.replicas.size() == 1 || map.replicas_of(group.pool) == 1) &&
           std::ranges::count(group.replicas, device, &control::ReplicaEntry::device) > 0;
  });
  if (sole == 0) return alarm;
  alarm.danger = fmt::format("{} groups have no other replica, and are unavailable because they may lack writes", sole);
  alarm.cure =
      "restore that node's latest state if you have it; otherwise start all other nodes, and accept the loss: cairn "
      "cluster recover";
  return alarm;
}

void report_divergence(Alarms& alarms, const Id128& node, ptrdiff_t groups) {
  if (groups == 0) return alarms.clear(kDivergenceAlarm);
  // How to give the writes up depends on the other nodes, so health adds that.
  alarms.raise(
      kDivergenceAlarm,
      {.code = kDivergenceAlarm,
       .what = fmt::format(
           "it has acknowledged writes that {} groups have lost, because another node went back to an earlier state",
           groups),
       .danger = "clients do not see those writes, and what they write now is lost if you keep them",
       .cure = fmt::format("to keep them: cairn cluster recover --keep {}", node.to_string().substr(0, 8))});
}

void report_blocked_copies(Alarms& alarms, ptrdiff_t groups) {
  constexpr const char* kCode = health_code::kCatchUpBlocked;
  if (groups == 0) return alarms.clear(kCode);
  alarms.raise(kCode, {.code = kCode,
                       .what = fmt::format(
                           "it can't catch up in {} groups, because no current replica can read some keys", groups),
                       .danger = "those keys are unreadable, and the groups may have no quorum",
                       .cure = "bring back any missing nodes and devices; otherwise: cairn cluster recover"});
}

}  // namespace

Witness::Witness(const Context& context)
    : context_(context),
      metrics_(context.registry),
      incarnation_(context.loop.rng().below(UINT64_MAX)),
      turn_(context.loop, 1),
      scope_(context.loop) {}

void Witness::register_with(srpc::Server& server) {
  server.register_method<methods::Marks>(*this, &Witness::on_marks,
                                         {.max_data = 1 << 20, .max_tail = replica::methods::kSmallBytes});
}

void Witness::start(std::string_view stored) {
  const Result<JournalMarks> marks = JournalMarks::decode(stored);
  if (marks) marks_ = stored_ = *marks;
  if (!marks && !stored.empty()) LOG(warn, "{}; the other nodes will send them again", marks.error().message());
  marks_.node = context_.id;
  for (const auto& [device, mark] : marks_.own) evidence_[device][context_.id] = mark;
  for (const control::NodeEntry& node : context_.node.map().nodes) {
    if (node.id != context_.id) untried_.insert(node.id);
  }
  unheard_ = untried_;
  open_ = true;
  scope_.spawn(&Witness::run, this);
}

Task<void> Witness::close() {
  if (!std::exchange(open_, false)) co_return;
  co_await scope_.close();
  (void)co_await turn_.take();
  const Turn turn(turn_);
  co_await store();
}

Task<void> Witness::run() {
  for (bool first = true; co_await turn_.take(1, scope_.token()); first = false) {
    {
      const Turn turn(turn_);
      follow_map();
      const bool replaced = std::exchange(replaced_, false);
      for (const control::DeviceEntry& device : context_.node.map().devices) {
        if (replaced && device.node == context_.id) marks_.rolled_back.insert(device.id);
      }
      if (first || replaced) {
        for (const Id128& device : std::set(marks_.rolled_back)) co_await distrust(device);
      }
      co_await examine();
      co_await update_gate();
    }
    if (!open_) break;
    // In the background: a data directory that hangs must not keep the replicas from their peers.
    scope_.spawn(&Witness::store, this);
    if (!displaced_) call_peers();
    if (!co_await context_.loop.sleep(gate_.closed ? kClosedGateRound : kWitnessRound, scope_.token())) break;
  }
}

void Witness::follow_map() {
  const control::ClusterMap& map = context_.node.map();
  if (std::exchange(followed_epoch_, map.epoch) == map.epoch) return;
  marks_.epoch = std::max(marks_.epoch, map.epoch);
  marks_.recovery_epoch = std::ranges::max_element(map.groups, {}, &control::GroupEntry::recovered)->recovered;
  std::erase_if(untried_, [&](const Id128& node) { return map.find_node(node) == nullptr; });
  if (map.epoch < marks_.epoch) return;  // it may lack new devices
  std::map<Id128, Id128> owners;
  for (const control::DeviceEntry& device : map.devices) owners[device.id] = device.node;
  std::erase_if(marks_.witnessed, [&](const auto& item) { return !owners.contains(item.first); });
  std::erase_if(marks_.own, [&](const auto& item) { return owners[item.first] != context_.id; });
  for (const Id128& device : std::set(marks_.rolled_back)) {
    if (owners[device] == context_.id) continue;
    marks_.rolled_back.erase(device);
    context_.alarms.clear(rollback_key(device));
  }
}

bool Witness::has_news_for(const Peer& peer) const { return peer.told != marks_.own || peer.told_unheard != unheard_; }

bool Witness::peer_awaits_witness() const {
  const auto is_other_member = [this](const Id128& id) {
    const control::NodeEntry* node = context_.node.map().find_node(id);
    return id != context_.id && node != nullptr && !node->removing;
  };
  return std::ranges::any_of(peers_, [&](const auto& peer) {
    return std::ranges::any_of(peer.second.unheard, is_other_member) && is_other_member(peer.first);
  });
}

void Witness::call_peers() {
  for (const control::NodeEntry& node : context_.node.map().nodes) {
    if (node.id == context_.id) continue;
    Peer& peer = peers_[node.id];
    if (peer.calling || !has_news_for(peer) || context_.loop.now() < peer.next_call) continue;
    peer.calling = true;
    scope_.spawn(&Witness::call, this, node, &peer);
  }
}

Task<void> Witness::call(control::NodeEntry node, Peer* peer) {
  const Duration interval = ping_interval(context_.node.map().nodes.size());
  const Time began = context_.loop.now();
  srpc::Channel channel(context_.loop, metrics_, context_.connectors.make(node, 0),
                        {.poll_group = 0,
                         .client_id = Id128::random(context_.loop.rng()),
                         .connect_timeout = kMarksTimeout,
                         .keys = context_.keys});
  Result<void> done = co_await exchange(node.id, &channel);
  untried_.erase(node.id);
  // A small cluster that is being written to keeps the connection, also through pauses: over RDMA each new one costs a
  // queue pair and a line in the log.
  Time last_exchange = context_.loop.now();
  while (done && interval <= kWitnessRound && co_await context_.loop.sleep(kWitnessRound, scope_.token())) {
    if (displaced_) break;
    if (has_news_for(*peer)) {
      done = co_await exchange(node.id, &channel);
      last_exchange = context_.loop.now();
    } else if (!channel.connected() || context_.loop.now() >= last_exchange + kMarksIdleTime) {
      break;
    }
  }
  co_await channel.close();
  peer->next_call = began + (unheard_.contains(node.id) ? kWitnessRound : interval);
  peer->calling = false;
}

Task<Result<void>> Witness::exchange(Id128 node, srpc::Channel* channel) {
  if (!channel->connected()) {
    // The first attempt holds up all replicas.
    Deadline connecting(context_.loop,
                        context_.loop.now() + (untried_.contains(node) ? kMarksConnectTimeout : kMarksTimeout),
                        scope_.token());
    CO_TRY(co_await channel->wait_attempt(connecting.token()));
  }
  follow_map();
  JournalMarks sent = marks_for(node);
  sent.unheard = unheard_;
  CO_TRY(Message request, co_await pack(sent));
  CO_TRY(Message reply,
         co_await channel->call<methods::Marks>(
             std::move(request), {.deadline = context_.loop.now() + kMarksTimeout, .cancel = scope_.token()}));
  CO_TRY(JournalMarks marks, JournalMarks::decode(replica::take_small_or_data(reply)));
  if (marks.node != node) co_return Error(Errc::unavailable, "a different node responds at its address");
  CO_TRY(co_await take(std::move(marks)));
  peers_[node].told = sent.own;
  peers_[node].told_unheard = std::move(sent.unheard);
  co_return Result<void>();
}

Task<Result<Witness::Message>> Witness::on_marks(srpc::CallContext& /*context*/, Message request) {
  if (!open_ || displaced_) co_return Error(Errc::unavailable, "the node is starting or stopping");
  CO_TRY(JournalMarks marks, JournalMarks::decode(replica::take_small_or_data(request)));
  follow_map();
  JournalMarks reply = marks_for(marks.node);
  peers_[marks.node].unheard = marks.unheard;
  // The network may have delayed it. Only a reply to this node's own call proves that the sender is in that run again.
  const auto has_ended = [this](const auto& item) { return ended_runs_.contains({item.first, item.second.run}); };
  if (std::ranges::any_of(marks.own, has_ended) || std::ranges::any_of(marks.voted_from, has_ended)) {
    peers_[marks.node].told = {};
    co_return co_await pack(std::move(reply));
  }
  const std::vector<Id128>& removed = context_.node.map().removed_nodes;
  if (std::ranges::find(removed, marks.node) == removed.end()) CO_TRY(co_await take(std::move(marks)));
  co_return co_await pack(std::move(reply));
}

JournalMarks Witness::marks_for(const Id128& node) const {
  const control::ClusterMap& map = context_.node.map();
  JournalMarks marks{
      .node = context_.id, .epoch = map.epoch, .recovery_epoch = marks_.recovery_epoch, .voted_from = voted_from_};
  if (!unheard_.contains(node) && std::ranges::includes(stored_.rolled_back, marks_.rolled_back))
    marks.own = marks_.own;
  // The stored mark of a device that is missing may be older than the receiver's.
  std::erase_if(marks.own, [this](const auto& item) { return evidence_.contains(item.first); });
  for (const control::DeviceEntry& device : map.devices) {
    if (device.node != node) continue;
    if (const auto mark = marks_.witnessed.find(device.id); mark != marks_.witnessed.end())
      marks.witnessed.insert(*mark);
  }
  return marks;
}

Task<Result<Witness::Message>> Witness::pack(JournalMarks marks) {
  Message message;
  CO_TRY(co_await replica::put_small_or_data(&message, &context_.pool, marks.encode(), mem::Purpose::internal,
                                             scope_.token()));
  co_return message;
}

Task<Result<void>> Witness::take(JournalMarks marks) {
  CO_TRY(co_await turn_.take(1, scope_.token()));
  const Turn turn(turn_);
  if (!open_) co_return Error(Errc::closed, "the node is stopping");
  marks_.epoch = std::max(marks_.epoch, marks.epoch);
  if (unheard_.contains(marks.node)) needed_epoch_ = std::max(needed_epoch_, marks.recovery_epoch);
  for (const auto& [device, opened] : marks.voted_from) co_await guard_against_votes(device, opened);
  for (const auto& [device, mark] : marks.own) {
    ended_runs_.emplace(device, std::exchange(marks_.witnessed[device], mark).run);
    ended_runs_.erase({device, mark.run});
  }
  // A node goes on naming the run in which it has voted.
  for (const auto& [device, opened] : marks.voted_from) ended_runs_.erase({device, opened.run});
  bool has_evidence = false;
  for (const auto& [device, mark] : marks.witnessed) {
    const auto own = marks_.own.find(device);
    if (own != marks_.own.end() && own->second.run == mark.run && own->second.position >= mark.position) continue;
    evidence_[device][marks.node] = mark;
    has_evidence = true;
  }
  if (has_evidence) co_await examine();
  untried_.erase(marks.node);
  if (unheard_.erase(marks.node) > 0) co_await update_gate();
  co_return Result<void>();
}

Task<std::map<Id128, Witness::Journals>> Witness::read_journals() {
  std::map<Id128, Journals> devices;
  ptrdiff_t diverged = 0;
  ptrdiff_t blocked = 0;
  co_await context_.node.visit_hosts([&](replica::GroupHost& host) {
    for (const replica::Group* group : host.groups()) {
      if (group->raft() == nullptr) continue;
      if (group->raft()->has_diverged()) ++diverged;
      if (group->raft()->corrupt_keys().is_copy_blocked()) ++blocked;
    }
    for (const replica::GroupHost::ShardRef& ref : host.shards()) {
      if (!ref.shard->health()) continue;
      Journals& journals = devices[ref.device];
      journals.position.at_open += ref.shard->journal_position().at_open;
      journals.position.now += ref.shard->journal_position().now;
      journals.behind |= !host.has_caught_up(ref.device);
      ++journals.shards;
    }
  });
  report_divergence(context_.alarms, context_.id, diverged);
  report_blocked_copies(context_.alarms, blocked);
  // The sum over a part of the shards says nothing.
  std::erase_if(devices, [this](const auto& item) {
    const control::DeviceEntry* entry = context_.node.map().find_device(item.first);
    return entry == nullptr || entry->shards != item.second.shards;
  });
  co_return devices;
}

std::optional<Id128> Witness::find_witness(const Id128& device, const engine::JournalPosition& position) {
  // A device may also go back while the node runs, when it is reattached or formatted anew.
  if (const auto own = marks_.own.find(device); own != marks_.own.end()) evidence_[device][context_.id] = own->second;
  std::optional<Id128> found;
  for (const auto& [witness, mark] : evidence_[device]) {
    // The same run goes back when a virtual machine is reverted with its memory.
    const bool is_ahead = mark.run == run_of(position) ? mark.position > position.now
                                                       : mark.position > position.at_open &&
                                                             !rolled_back_runs_.contains({device, run_of(position)});
    if (is_ahead && found != context_.id) found = witness;
  }
  evidence_.erase(device);
  return found;
}

Task<void> Witness::examine() {
  const std::map<Id128, Journals> devices = co_await read_journals();
  for (const auto& [device, journals] : devices) {
    if (const std::optional<Id128> witness = find_witness(device, journals.position)) {
      LOG(error,
          "device {} has gone back to an earlier state than node {} has seen; its replicas do not vote until they have "
          "caught up",
          device.to_string(), witness->to_string().substr(0, 8));
      rolled_back_runs_.emplace(device, run_of(journals.position));
      if (*witness != context_.id) context_.node.on_directory_rolled_back();
      co_await distrust(device);
    } else if (!journals.behind && marks_.rolled_back.erase(device) > 0) {
      LOG(info, "device {} has caught up, and its replicas vote again", device.to_string());
      context_.alarms.clear(rollback_key(device));
    }
    marks_.own[device] = {.run = run_of(journals.position), .position = journals.position.now};
    opened_[device] = {.run = run_of(journals.position), .position = journals.position.at_open};
    // A reattached device begins a new run. A peer that has its new mark would take a vote from the old run for a
    // rollback, so both change together.
    const bool is_trusted =
        !marks_.rolled_back.contains(device) && !rolled_back_runs_.contains({device, opened_[device].run});
    if (is_trusted && !gate_.closed && voted_from_.contains(device)) voted_from_[device] = opened_[device];
  }
}

Task<void> Witness::distrust(Id128 device) {
  marks_.rolled_back.insert(device);
  context_.alarms.raise(rollback_key(device), rollback_alarm(context_.node.map(), device));
  co_await context_.node.visit_hosts(
      [device, epoch = marks_.epoch](replica::GroupHost& host) { host.distrust(device, epoch); });
}

Task<void> Witness::update_gate() {
  const control::ClusterMap& map = context_.node.map();

  replica::PeerGate gate{.closed = displaced_ || replaced_ || !untried_.empty() || map.epoch < needed_epoch_};
  for (const control::DeviceEntry& device : map.devices) {
    if (unheard_.contains(device.node)) gate.unheard_devices.insert(device.id);
  }
  gate.peer_awaits_witness = peer_awaits_witness();
  if (!gate.closed && unheard_.size() + 1 < map.nodes.size()) note_votes_possible();
  if (std::exchange(gate_, gate) == gate) co_return;
  co_await context_.node.visit_hosts([&gate](replica::GroupHost& host) { host.peers()->set_gate(gate); });
}

void Witness::note_votes_possible() {
  // A device that has moved to another node is no longer among the own marks.
  for (MarksByDevice* devices : {&opened_, &voted_from_}) {
    std::erase_if(*devices, [this](const auto& item) { return !marks_.own.contains(item.first); });
  }
  for (const auto& [device, opened] : opened_) {
    const bool is_known = marks_.rolled_back.contains(device) || rolled_back_runs_.contains({device, opened.run});
    if (!is_known) voted_from_[device] = opened;
  }
}

// A device that has voted with less than this node has seen of it may have elected a leader that lacks committed
// entries. The replicas here may not know that their last entries are among those.
Task<void> Witness::guard_against_votes(Id128 device, JournalMark opened) {
  const auto seen = marks_.witnessed.find(device);
  if (seen == marks_.witnessed.end() || seen->second.run == opened.run || seen->second.position <= opened.position ||
      !guarded_runs_.emplace(device, opened.run).second)
    co_return;
  co_await context_.node.visit_hosts([device](replica::GroupHost& host) {
    for (replica::Group* group : host.groups()) {
      const auto& replicas = host.map().find_group(group->id())->replicas;
      if (group->raft() != nullptr && std::ranges::count(replicas, device, &control::ReplicaEntry::device) > 0)
        group->raft()->guard_tail();
    }
  });
}

Task<void> Witness::store() {
  if (marks_ == stored_ || std::exchange(storing_, true)) co_return;
  JournalMarks marks = marks_;
  if (co_await context_.node.store_marks(marks.encode())) stored_ = std::move(marks);
  storing_ = false;
}

}  // namespace cairn::cluster
