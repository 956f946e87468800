#include "gateway/nvmf/controller.h"

#include <algorithm>
#include <bit>
#include <utility>

#include "base/log.h"
#include "gateway/nvmf/connection.h"
#include "gateway/nvmf/features.h"
#include "gateway/nvmf/metrics.h"
#include "gateway/nvmf/server.h"

namespace cairn::nvmf {
namespace {

// Properties, which were registers when controllers were devices (NVMe Base 2.0 section 3.1.3).
constexpr uint32_t kCapabilitiesProperty = 0x00;
constexpr uint32_t kVersionProperty = 0x08;
constexpr uint32_t kConfigurationProperty = 0x14;
constexpr uint32_t kStatusProperty = 0x1c;

constexpr uint32_t kEnable = 1;
constexpr uint32_t kShutdown = 3U << 14;
constexpr uint32_t kReady = 1;
constexpr uint32_t kFailed = 2;
constexpr uint32_t kShutdownDone = 2U << 2;

constexpr uint8_t kActiveNamespacesCns = 0x02;
constexpr uint8_t kActiveNamespacesOfSetCns = 0x07;
constexpr uint32_t kNamespaceNoticesEnabled = 1U << 8;

// Hosts may be this late: what they count in, and a little for the way.
constexpr Duration kKeepAliveSlack = seconds(1);
constexpr Duration kAcknowledgementPoll = milliseconds(50);
// How long a host may take from a namespace's Identify to adding its path.
constexpr Duration kNamespaceScanTime = seconds(5);
constexpr Duration kRescanPoll = milliseconds(100);

uint64_t capabilities(const Limits& limits) {
  return uint64_t{limits.queue_entries} - 1  // MQES
         | uint64_t{1} << 16                 // CQR: queues are contiguous
         | uint64_t{20} << 24                // TO: 10 s until it is ready
         | uint64_t{1} << 37;                // CSS: the NVM command set
}

}  // namespace

Controller::Controller(Server& server, Identity identity)
    : server_(server),
      identity_(std::move(identity)),
      registrant_(identity_.host.registrant()),
      since_(server.context_.loop.now()),
      events_(server.context_.loop),
      path_states_(path_states()),
      silence_([](void* self) { static_cast<Controller*>(self)->on_silence(); }, this),
      acknowledgement_poll_([](void* self) { static_cast<Controller*>(self)->check_acknowledgement(); }, this),
      second_path_notice_(
          [](void* self) { static_cast<Controller*>(self)->events_.raise(AsyncEvent::asymmetric_access); }, this),
      rescan_notice_([](void* self) { static_cast<Controller*>(self)->request_rescan(); }, this) {
  if (!is_discovery()) looked_at_ = server_.context_.exports.targets().at(identity_.target);
  visible_ = known_.visible_part(looked_at_);
  seen_ = namespaces();
  server_.controllers_.emplace(std::pair(identity_.id, identity_.target), this);
  server_.metrics_->controllers.add(1);
  restart_keep_alive();
}

Controller::~Controller() {
  server_.context_.loop.disarm(silence_);
  server_.context_.loop.disarm(acknowledgement_poll_);
  server_.context_.loop.disarm(second_path_notice_);
  server_.context_.loop.disarm(rescan_notice_);
  end_io_queues();
  server_.controllers_.erase({identity_.id, identity_.target});
  server_.metrics_->controllers.add(-1);
  if (auto left_out = server_.departures_.open(server_.context_.loop.now())) {
    LOG(info, "nvmf: {} disconnected from {}, controller {}{}", identity_.host.nqn, identity_.nqn, identity_.id,
        *left_out);
  }
}

uint32_t Controller::queue_count() const { return queue_count_.value_or(server_.options_.limits.io_queues - 1U); }

std::optional<block::HostSession> Controller::session() const {
  if (visible_ == nullptr) return std::nullopt;
  return block::HostSession{identity_.target, identity_.host.nqn, identity_.peer, server_.options_.gateway,
                            known_.stale_numbers(*visible_)};
}

ControllerView Controller::view() const {
  return {.id = identity_.id,
          .discovery = is_discovery(),
          .transport = identity_.transport,
          .nqn = identity_.nqn,
          .target = target(),
          .paths = &server_.context_.exports.paths(),
          .gateway = server_.options_.gateway,
          .limits = &server_.options_.limits};
}

IdentifyResult Controller::identify(const IdentifyRequest& request) {
  host_identifies_ = true;
  if (request.nsid != 0) scans_until_ = server_.context_.loop.now() + kNamespaceScanTime;
  const bool is_list = request.structure == kActiveNamespacesCns || request.structure == kActiveNamespacesOfSetCns;
  // Linux gives a multipath disk the size that any path has last reported, which could shrink it under a file system.
  // It ignores a scan that fails with a retryable status.
  if ((is_list || request.nsid != 0) && !is_discovery() && !server_.context_.exports.is_current()) {
    if (!rescan_notice_.armed()) server_.context_.loop.arm_in(rescan_notice_, kRescanPoll);
    return {status::path_in_transition};
  }
  const bool is_first_list = is_list && !std::exchange(has_listed_namespaces_, true);
  if (visible_ == nullptr || visible_->new_members.empty()) return nvmf::identify(view(), request);
  if (is_first_list && !io_queues_.empty() && (events_.enabled() & kNamespaceNoticesEnabled) != 0)
    return list_without_new_namespaces(request);
  for (const auto& [nsid, hosts] : visible_->new_members) {
    if (is_list || nsid == request.nsid) hosts->informed.add(identity_.host.nqn);
  }
  return nvmf::identify(view(), request);
}

void Controller::request_rescan() {
  if (!server_.context_.exports.is_current()) return server_.context_.loop.arm_in(rescan_notice_, kRescanPoll);
  for (const auto& [nsid, seen] : seen_) changed_.insert(nsid);
  events_.raise(AsyncEvent::namespaces);
}

// Linux resumes I/O while it compares identifiers. This list makes it remove the disks that it has under new numbers,
// and the event makes it scan again afterwards.
IdentifyResult Controller::list_without_new_namespaces(const IdentifyRequest& request) {
  block::Target part = *visible_;
  for (const auto& [nsid, hosts] : visible_->new_members) {
    if (hosts->informed.contains(identity_.host.nqn)) continue;
    part.volumes.erase(nsid);
    changed_.insert(nsid);
    events_.raise(AsyncEvent::namespaces);
  }
  ControllerView partial = view();
  partial.target = &part;
  return nvmf::identify(partial, request);
}

// --- Life ---

void Controller::note_life(const Command& command) {
  arm_keep_alive();
  if (command.opcode == Admin::keep_alive) return;
  // Under a stream of admin commands, each poll may find a newer response in flight.
  if (failover_.is_unacknowledged_for(kAcknowledgementPoll, server_.context_.loop.now())) check_acknowledgement();
  // An event request has no response that the host could acknowledge.
  if (command.opcode != Admin::async_event) failover_.note_other_command(server_.context_.loop.now());
  publish_failover_deadline();
}

void Controller::note_keep_alive() {
  failover_.note_keep_alive(server_.context_.loop.now());
  publish_failover_deadline();
}

void Controller::restart_keep_alive() {
  arm_keep_alive();
  failover_.restart(server_.context_.loop.now(), identity_.keep_alive);
  publish_failover_deadline();
}

void Controller::publish_failover_deadline() {
  for (const auto& [id, queue] : io_queues_) queue.counts->overdue_at.store(failover_.at(), std::memory_order_relaxed);
  if (failover_.needs_acknowledgement() && !acknowledgement_poll_.armed())
    server_.context_.loop.arm_in(acknowledgement_poll_, kAcknowledgementPoll);
}

void Controller::check_acknowledgement() {
  const auto at = server_.connections_.find(identity_.connection);
  if (at == server_.connections_.end() || !at->second->is_open()) return;
  if (at->second->is_acknowledged()) failover_.note_acknowledgement();
  publish_failover_deadline();
}

void Controller::arm_keep_alive() {
  if (identity_.keep_alive == Duration{}) return server_.context_.loop.disarm(silence_);
  server_.context_.loop.arm_in(silence_, identity_.keep_alive + kKeepAliveSlack);
}

void Controller::on_silence() {
  if (auto left_out = server_.complaints_.open(server_.context_.loop.now())) {
    LOG(warn, "nvmf: no keep-alive from {} for {} s: destroying controller {}{}", identity_.host.nqn,
        identity_.keep_alive.ms() / 1000, identity_.id, *left_out);
  }
  status_ |= kFailed;
  end_io_queues();
  const auto at = server_.connections_.find(identity_.connection);
  if (at != server_.connections_.end()) at->second->end(CloseReason::silent);
}

Answer Controller::property_get(const Command& command) const {
  const bool eight_bytes = (command.cdw10 & 7) == 1;
  if (eight_bytes != (command.cdw11 == kCapabilitiesProperty)) return answer_to(command, status::invalid_field);
  switch (command.cdw11) {
    case kCapabilitiesProperty:
      return answer_to(command, status::success, capabilities(server_.options_.limits));
    case kVersionProperty:
      return answer_to(command, status::success, kNvmeVersion);
    case kConfigurationProperty:
      return answer_to(command, status::success, configuration_);
    case kStatusProperty:
      return answer_to(command, status::success, status_);
    default:
      return answer_to(command, status::invalid_field);
  }
}

Answer Controller::property_set(const Command& command) {
  if ((command.cdw10 & 7) != 0 || command.cdw11 != kConfigurationProperty)
    return answer_to(command, status::invalid_field);
  const uint32_t before = std::exchange(configuration_, command.cdw12.get());
  const auto rises = [&](uint32_t bits) { return (before & bits) == 0 && (configuration_ & bits) != 0; };
  if (rises(kEnable)) {
    // Memory pages of 4 KiB and the NVM command set: there is nothing else to choose.
    const bool sound = (configuration_ & 0x7f0) == 0;
    status_ = sound ? kReady : kFailed;
  } else if ((before & kEnable) != 0 && (configuration_ & kEnable) == 0) {
    end_io_queues();
    status_ = 0;
    queue_count_.reset();
  }
  if (rises(kShutdown)) {
    end_io_queues();
    status_ |= kShutdownDone;
  }
  return answer_to(command, status::success);
}

// --- I/O queues ---

JoinAnswer Controller::join(const JoinRequest& request) {
  const auto invalid = [](uint32_t offset) { return JoinAnswer{status::connect_invalid, offset}; };
  if (is_discovery() || !ready()) return {status::sequence_error};
  if (request.nqn != identity_.nqn) return invalid(offsetof(ConnectData, subsystem_nqn) | 1U << 16);
  if (request.host != identity_.host) return invalid(offsetof(ConnectData, host_nqn) | 1U << 16);
  if (request.queue_id > queue_count() + 1) return invalid(42);
  const auto [at, is_new] =
      io_queues_.try_emplace(request.queue_id, IoQueue{request.server, request.connection, request.counts});
  if (!is_new) return {status::sequence_error};
  failover_.note_queue(server_.context_.loop.now());
  publish_failover_deadline();
  return {.result = identity_.id,
          .target = identity_.target,
          .known = known_,
          .retry_delays = retry_delays_,
          .host_identifies = host_identifies_};
}

void Controller::left(uint16_t queue_id, size_t server, uint64_t connection) {
  const auto at = io_queues_.find(queue_id);
  // It may have been ended, and another have its number by now.
  if (at == io_queues_.end() || at->second.server != server || at->second.connection != connection) return;
  past_ = totals_with(past_, *at->second.counts);
  io_queues_.erase(at);
}

Task<bool> Controller::abort(uint16_t queue_id, uint16_t command_id) {
  if (queue_id == 0) co_return co_await server_.abort(server_.index_, identity_.connection, command_id);
  const auto at = io_queues_.find(queue_id);
  if (at == io_queues_.end()) co_return false;
  co_return co_await server_.abort(at->second.server, at->second.connection, command_id);
}

void Controller::end_io_queues() {
  for (const auto& [id, queue] : io_queues_) {
    past_ = totals_with(past_, *queue.counts);
    server_.end_connection(queue.server, queue.connection);
  }
  io_queues_.clear();
}

IoTotals Controller::totals_with(IoTotals totals, const QueueCounts& counts) {
  totals.reads += counts.reads.value();
  totals.writes += counts.writes.value();
  totals.bytes_read += counts.bytes_read.value();
  totals.bytes_written += counts.bytes_written.value();
  return totals;
}

// --- What changes while it is connected ---

std::map<uint32_t, Controller::Seen> Controller::namespaces() const {
  std::map<uint32_t, Seen> all;
  if (const block::Target* now = target()) {
    for (const auto& [nsid, volume] : now->volumes) {
      const block::VolumeInfo& info = volume->info();
      all.emplace(nsid,
                  Seen{info.id, info.bytes, info.read_only, server_.context_.exports.paths().current_group(*volume)});
    }
  }
  return all;
}

bool Controller::look_at_exports() {
  if (is_discovery()) {
    events_.raise(AsyncEvent::discovery);
    return true;
  }
  const auto& targets = server_.context_.exports.targets();
  const auto at = targets.find(identity_.target);
  if (at == targets.end() || !at->second->keeps(identity_.host.nqn, identity_.from, *looked_at_)) {
    visible_ = nullptr;
    return false;
  }
  // Mostly it was another one's.
  if (at->second == looked_at_) return true;
  looked_at_ = at->second;
  visible_ = known_.visible_part(looked_at_);
  auto next = namespaces();
  for (auto& [nsid, seen] : next) {
    const auto old = seen_.find(nsid);
    if (old != seen_.end()) seen.ana_group = old->second.ana_group;  // for look_at_paths() to compare
    if (old == seen_.end() || old->second != seen) changed_.insert(nsid);
  }
  for (const auto& [nsid, seen] : seen_) {
    if (!next.contains(nsid)) changed_.insert(nsid);
  }
  // One that has changed again since the host was told is in the list already.
  if (next != seen_) events_.raise(AsyncEvent::namespaces);
  // The ANA log lists the namespaces, and a host that reads it in pieces compares the change count.
  const auto has_same_nsid = [](const auto& one, const auto& other) { return one.first == other.first; };
  if (!std::ranges::equal(next, seen_, has_same_nsid)) ++path_changes_;
  seen_ = std::move(next);
  return true;
}

std::array<block::PathState, block::Paths::kGroups> Controller::path_states() const {
  std::array<block::PathState, block::Paths::kGroups> states{};
  const block::Paths paths = server_.context_.exports.paths().of_target(identity_.target, server_.options_.gateway);
  for (uint16_t group = 1; group <= block::Paths::kGroups; ++group) {
    states.at(group - 1U) = paths.state(group, server_.options_.gateway);
  }
  return states;
}

void Controller::look_at_paths() {
  // Where else the volumes are is what discovery tells.
  if (is_discovery()) return events_.raise(AsyncEvent::discovery);
  const auto states = path_states();
  const bool changed = std::exchange(path_states_, states) != states;
  bool regrouped = false;
  if (visible_ != nullptr) {
    for (const auto& [nsid, volume] : visible_->volumes) {
      const uint16_t group = server_.context_.exports.paths().current_group(*volume);
      regrouped |= std::exchange(seen_.at(nsid).ana_group, group) != group;
    }
  }
  if (!changed && !regrouped) return;
  // Linux adds a path with the group from its Identify, even if it has read a newer log since.
  Loop& loop = server_.context_.loop;
  if (regrouped && loop.now() < scans_until_) loop.arm_in(second_path_notice_, kNamespaceScanTime);
  ++path_changes_;
  events_.raise(AsyncEvent::asymmetric_access);
}

void Controller::on_reservation(Id128 volume, const std::vector<block::ReservationNotice>& notices) {
  constexpr size_t most = 255;
  for (const auto& [nsid, seen] : seen_) {
    if (seen.id != volume) continue;
    const auto masks = masked_notices_.find(nsid);
    for (const block::ReservationNotice& notice : notices) {
      using Kind = block::ReservationNotice::Kind;
      if (notice.kind == Kind::commands_aborted || notice.kind == Kind::reset) continue;
      // 1: registration preempted, 2: reservation released, 3: reservation preempted.
      const uint8_t kind = notice.kind == Kind::registration_preempted ? 1
                           : notice.kind == Kind::reservation_released ? 2
                                                                       : 3;
      if (notice.host != registrant_ || reservations_.size() == most) continue;
      if (masks != masked_notices_.end() && (masks->second >> kind & 1) != 0) continue;
      reservations_.push_back({++reservation_number_, kind, nsid});
      events_.raise(AsyncEvent::reservations);
    }
  }
}

}  // namespace cairn::nvmf
