#include "cluster/report.h"

#include "cluster/messages.pb.h"
#include "control/sealed_message.h"
#include "replica/group.h"
#include "replica/group_host.h"
#include "upgrade/old_admin_texts.h"

namespace cairn::cluster {
namespace {

constexpr uint8_t kReportSeal = 0x70;
constexpr uint8_t kReportVersion = 1;
// A follower under load is always some entries behind.
constexpr uint64_t kInSyncLag = 1000;

Duration duration_of(uint64_t ms) { return milliseconds(static_cast<int64_t>(std::min(ms, uint64_t{1} << 40))); }

std::optional<LogReport> log_report_of(const replica::RaftLog& log) {
  const raft::Raft& raft = log.raft();
  const replica::ReplicaState& state = log.state();
  const bool has_leader = raft.has_leader(log.now()) && !log.has_diverged();
  if (!log.health() || (has_leader && !state.copying)) return std::nullopt;
  return LogReport{
      .last = {raft.log().last_term().value, raft.log().last().value},
      .vote_floor = {state.floor_term.value, state.floor.value},
      .members = raft.log().members(),
      .last_hash = state.members.last_hash,
      .has_leader = has_leader,
      .copying = state.copying,
      .abstains = raft.abstains(),
      .diverged = log.has_diverged(),
      .has_all_keys = state.begin != raft::Index() || state.progress.scan == replica::CopyProgress::Scan::none,
      .lacks_keys = state.copying ? log.corrupt_keys().is_copy_blocked() : !state.suspect_keys.empty(),
      .leaders_lacking_keys = static_cast<uint32_t>(log.corrupt_keys().leaders_lacking_keys())};
}

void encode_log(const LogReport& log, proto::Log& out) {
  out.set_last_term(log.last.first);
  out.set_last_index(log.last.second);
  out.set_floor_term(log.vote_floor.first);
  out.set_floor_index(log.vote_floor.second);
  out.set_members(log.members.encode());
  out.set_last_hash(log.last_hash);
  out.set_has_leader(log.has_leader);
  out.set_copying(log.copying);
  out.set_abstains(log.abstains);
  out.set_diverged(log.diverged);
  out.set_has_all_keys(log.has_all_keys);
  out.set_lacks_keys(log.lacks_keys);
  out.set_leaders_lacking_keys(log.leaders_lacking_keys);
}

Result<LogReport> decode_log(const proto::Log& log) {
  TRY(raft::Members members, raft::Members::decode(log.members()));
  return LogReport{.last = {log.last_term(), log.last_index()},
                   .vote_floor = {log.floor_term(), log.floor_index()},
                   .members = std::move(members),
                   .last_hash = log.last_hash(),
                   .has_leader = log.has_leader(),
                   .copying = log.copying(),
                   .abstains = log.abstains(),
                   .diverged = log.diverged(),
                   .has_all_keys = log.has_all_keys(),
                   .lacks_keys = log.lacks_keys(),
                   .leaders_lacking_keys = log.leaders_lacking_keys()};
}

void encode_fragments(const FragmentReport& fragments, proto::Fragments& out) {
  out.set_placed(fragments.placed);
  out.set_checking(fragments.checking);
  out.set_behind(fragments.behind);
  out.set_lacking_positions(fragments.lacking_positions);
  out.set_unchecked_positions(fragments.unchecked_positions);
  out.set_obstacle(fragments.obstacle);
  out.set_doubts(fragments.doubts);
}

FragmentReport decode_fragments(const proto::Fragments& in) {
  return {in.placed(),   in.checking(), in.behind(), in.lacking_positions(), in.unchecked_positions(),
          in.obstacle(), in.doubts()};
}

void encode_usage(const control::GroupUsage& usage, proto::Usage& out) {
  out.set_load(usage.load);
  out.set_measured_ms(usage.measured_for.ms());
  out.set_narrow_bytes(usage.narrow_bytes);
  out.set_counting(usage.counting);
  for (const control::WindowUsage& window : usage.windows) {
    proto::WindowUsage& added = *out.add_windows();
    added.set_window(window.window);
    added.set_bytes(window.bytes);
    added.set_load(window.load);
    added.set_shared_load(window.shared_load);
  }
}

control::GroupUsage decode_usage(const proto::Usage& in) {
  control::GroupUsage usage{in.load(), duration_of(in.measured_ms()), in.narrow_bytes(), in.counting()};
  for (const proto::WindowUsage& one : in.windows())
    usage.windows.push_back({static_cast<engine::Window>(one.window()), one.bytes(), one.load(), one.shared_load()});
  return usage;
}

Alarm decode_alarm(const proto::Alarm& in) {
  using LostKeys = Alarm::LostKeys;
  const auto lost_keys =
      static_cast<LostKeys>(std::min<uint32_t>(in.lost_keys(), std::to_underlying(LostKeys::only_copy)));
  return {in.code(),   in.what(), in.danger(), in.cure(), in.unhealthy(), duration_of(in.since_ms()),
          in.device(), lost_keys};
}

void encode_dropped(const DroppedReport& copy, proto::Dropped& out) {
  out.set_group(copy.group);
  out.set_device(control::id_bytes(copy.place.device));
  out.set_shard(copy.place.shard);
  out.set_obstacle(copy.obstacle);
  out.set_member(copy.member);
  if (copy.log) encode_log(*copy.log, *out.mutable_log());
}

Result<DroppedReport> decode_dropped(const proto::Dropped& in) {
  TRY(const Id128 device, control::parse_id(in.device(), "node report"));
  DroppedReport copy{
      .group = in.group(), .place = {device, in.shard()}, .obstacle = in.obstacle(), .member = in.member()};
  if (in.has_log() && in.member() != 0) {
    TRY(copy.log, decode_log(in.log()));
  }
  return copy;
}

}  // namespace

DroppedReport report_of(const replica::KeptCopy& copy) {
  DroppedReport report{.group = copy.group.value, .place = copy.place, .obstacle = copy.obstacle};
  if (!copy.state) return report;
  report.member = copy.state->self.value;
  report.log = {.last = {copy.last_term.value, copy.last_index.value},
                .members = copy.state->members,
                .last_hash = copy.state->members.last_hash,
                .copying = copy.state->copying,
                .diverged = copy.diverged,
                .has_all_keys = true};
  return report;
}

const Alarm* NodeReport::find_alarm(std::string_view code, const Id128& device) const {
  const auto found = std::ranges::find_if(alarms, [&](const Alarm& alarm) {
    return alarm.code == code && alarm.device == device.to_string().substr(0, 8);
  });
  return found == alarms.end() ? nullptr : &*found;
}

ReplicaReport report_of(const replica::Group& group) {
  const replica::GroupStatus status = group.status();
  ReplicaReport report{.group = group.id().value, .bytes = group.stored_bytes()};
  if (!status.health) report.problem = status.health.error().to_string();
  const replica::RaftLog* log = group.raft();
  if (log == nullptr) {
    report.member = group.member().value;
    report.leads = status.leads;
    report.usage = group.meter().usage();
    report.membership_committed = !group.split_pending();
    report.voters = report.in_sync = {0};
    return report;
  }
  const raft::Raft& raft = log->raft();
  report.member = raft.self().value;
  report.log = log_report_of(*log);
  // Also while it transfers leadership and takes no proposals: the group has its quorum.
  report.leads = log->health().has_value() && raft.has_applied_all();
  if (!report.leads) return report;
  const raft::Members& members = raft.log().members();
  report.usage = group.meter().usage();
  report.term = raft.term().value;
  report.membership_committed = !members.is_joint() && raft.log().members_since() <= raft.commit();
  for (const raft::MemberId member : members.all()) {
    // The planner has nothing to wait for in a standby: it is promoted as soon as the group needs its vote.
    if (members.votes(member) || member == log->standby()) report.voters.push_back(member.value);
    const raft::Progress* progress = raft.progress(member);
    const bool follows = progress != nullptr && !progress->silent && progress->state == raft::Progress::State::stream &&
                         progress->match + kInSyncLag >= raft.commit();
    if (member == raft.self() || follows) report.in_sync.push_back(member.value);
  }
  const raft::Members& applied = log->state().members;
  for (const raft::MemberId member : applied.is_joint() ? applied.leaving : applied.voters)
    report.earlier_voters.push_back(member.value);
  if (report.earlier_voters == report.voters) report.earlier_voters.clear();
  return report;
}

std::string NodeReport::encode() const {
  proto::Report message;
  message.set_epoch(epoch);
  message.set_copied_bytes(copied_bytes);
  message.set_copying_ms(copying_for.ms());
  message.set_etcd_failing(etcd_failing);
  message.set_widths_epoch(widths_epoch);
  message.set_volume_problem(volume_problem);
  message.set_volumes_pending(volumes_pending);
  message.set_full_directory(full_directory);
  message.set_demoted(demoted);
  message.set_not_serving(not_serving);
  for (const LinkFault& fault : link_faults) {
    proto::LinkFault& out = *message.add_link_faults();
    out.set_peer(control::id_bytes(fault.peer));
    out.set_since_ms(fault.since.ms());
    out.set_latency_ms(fault.latency.ms());
    out.set_client(fault.client);
  }
  for (const Id128& node : heard_from) message.add_heard_from(control::id_bytes(node));
  for (const Id128& node : unheard) message.add_unheard(control::id_bytes(node));
  message.set_version(version);
  message.set_format(format);
  for (const std::string& client : old_clients) message.add_old_clients(client);
  for (const Alarm& alarm : alarms) {
    proto::Alarm& out = *message.add_alarms();
    out.set_code(alarm.code);
    out.set_what(alarm.what);
    out.set_danger(alarm.danger);
    out.set_cure(alarm.cure);
    out.set_unhealthy(alarm.unhealthy);
    out.set_since_ms(alarm.since.ms());
    out.set_device(alarm.device);
    out.set_lost_keys(std::to_underlying(alarm.lost_keys));
  }
  for (const DroppedReport& copy : dropped) encode_dropped(copy, *message.add_dropped());
  for (const ShardReport& shard : shards) {
    proto::Shard& out = *message.add_shards();
    out.set_device(control::id_bytes(shard.place.device));
    out.set_shard(shard.place.shard);
    out.set_total_bytes(shard.total_bytes);
    out.set_used_bytes(shard.used_bytes);
    out.set_reserve_bytes(shard.reserve_bytes);
    out.set_damaged_pages(shard.damaged_pages);
    out.set_problem(shard.problem);
    out.set_failed_ms(shard.failed_for.ms());
    out.set_hangs(shard.hangs);
    out.set_slow_latency_ms(shard.slow_latency.ms());
    out.set_rotational(shard.rotational);
    if (!shard.problem.empty() || shard.corrupt) out.set_corrupt(shard.corrupt);
  }
  for (const ReplicaReport& replica : replicas) {
    proto::Replica& out = *message.add_replicas();
    out.set_group(replica.group);
    out.set_member(replica.member);
    out.set_bytes(replica.bytes);
    out.set_problem(replica.problem);
    out.set_failed_ms(replica.failed_for.ms());
    out.set_leads(replica.leads);
    out.set_term(replica.term);
    if (replica.log) encode_log(*replica.log, *out.mutable_log());
    out.mutable_earlier_voters()->Assign(replica.earlier_voters.begin(), replica.earlier_voters.end());
    if (replica.usage != control::GroupUsage()) encode_usage(replica.usage, *out.mutable_usage());
    out.set_corrupt(replica.corrupt);
    if (replica.fragments) encode_fragments(*replica.fragments, *out.mutable_fragments());
    out.set_membership_committed(replica.membership_committed);
    out.mutable_voters()->Assign(replica.voters.begin(), replica.voters.end());
    out.mutable_in_sync()->Assign(replica.in_sync.begin(), replica.in_sync.end());
  }
  return control::seal_message(kReportSeal, kReportVersion, message);
}

Result<NodeReport> NodeReport::decode(std::string_view bytes) {
  constexpr std::string_view kWhat = "node report";
  TRY(const auto message, control::unseal_message<proto::Report>(kReportSeal, kReportVersion, kWhat, bytes));
  NodeReport report{.epoch = message.epoch(),
                    .copied_bytes = message.copied_bytes(),
                    .copying_for = duration_of(message.copying_ms()),
                    .etcd_failing = message.etcd_failing(),
                    .volume_problem = message.volume_problem(),
                    .volumes_pending = message.volumes_pending(),
                    .full_directory = message.full_directory(),
                    .widths_epoch = message.widths_epoch()};
  report.demoted = message.demoted();
  report.not_serving = message.not_serving();
  for (const proto::LinkFault& fault : message.link_faults()) {
    TRY(const Id128 peer, control::parse_id(fault.peer(), kWhat));
    report.link_faults.emplace_back(peer, duration_of(fault.since_ms()), duration_of(fault.latency_ms()),
                                    fault.client());
  }
  for (const std::string& node : message.heard_from()) {
    TRY(report.heard_from.emplace_back(), control::parse_id(node, kWhat));
  }
  for (const std::string& node : message.unheard()) {
    TRY(report.unheard.emplace_back(), control::parse_id(node, kWhat));
  }
  report.version = message.version();
  report.format = message.format();
  report.old_clients = {message.old_clients().begin(), message.old_clients().end()};
  for (const proto::Alarm& alarm : message.alarms()) report.alarms.push_back(decode_alarm(alarm));
  for (const proto::Dropped& copy : message.dropped()) {
    TRY(report.dropped.emplace_back(), decode_dropped(copy));
  }
  for (const proto::Shard& shard : message.shards()) {
    TRY(const Id128 device, control::parse_id(shard.device(), kWhat));
    report.shards.push_back(
        {.place = {.device = device, .shard = shard.shard()},
         .total_bytes = shard.total_bytes(),
         .used_bytes = shard.used_bytes(),
         .reserve_bytes = shard.reserve_bytes(),
         .damaged_pages = shard.damaged_pages(),
         .problem = shard.problem(),
         .failed_for = duration_of(shard.failed_ms()),
         .hangs = shard.hangs(),
         .slow_latency = duration_of(shard.slow_latency_ms()),
         .rotational = shard.rotational(),
         .corrupt = shard.has_corrupt() ? shard.corrupt() : upgrade::is_text_of_corrupt_shard(shard.problem())});
  }
  for (const proto::Replica& replica : message.replicas()) {
    report.replicas.push_back({.group = replica.group(),
                               .member = replica.member(),
                               .bytes = replica.bytes(),
                               .problem = replica.problem(),
                               .failed_for = duration_of(replica.failed_ms()),
                               .leads = replica.leads(),
                               .term = replica.term(),
                               .membership_committed = replica.membership_committed(),
                               .voters = {replica.voters().begin(), replica.voters().end()},
                               .in_sync = {replica.in_sync().begin(), replica.in_sync().end()}});
    report.replicas.back().earlier_voters.assign(replica.earlier_voters().begin(), replica.earlier_voters().end());
    report.replicas.back().corrupt = replica.corrupt();
    report.replicas.back().usage = decode_usage(replica.usage());
    if (replica.has_fragments()) report.replicas.back().fragments = decode_fragments(replica.fragments());
    if (replica.has_log()) {
      TRY(report.replicas.back().log, decode_log(replica.log()));
    }
  }
  return report;
}

}  // namespace cairn::cluster
