#include "block/volume_host.h"

#include <algorithm>
#include <utility>

#include "reactor/deadline.h"

namespace cairn::block {

Task<Result<void>> VolumeHost::pause(std::set<Id128> volumes, Time until) {
  Deadline deadline(context_.loop, until);
  for (const Id128& id : volumes) {
    const auto found = volumes_.find(id);
    if (found == volumes_.end()) continue;
    const std::shared_ptr<StoredVolume> volume = found->second;
    CO_TRY(co_await volume->pause(deadline.token()));
    paused_.insert(id);
    volume->forget_places();
    CO_TRY(co_await volume->await_overdue(until));
  }
  co_return Result<void>{};
}

Task<Result<void>> VolumeHost::resume(std::set<Id128> frozen) {
  for (const Id128& id : frozen) {
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->freeze(true);
    frozen_.insert(id);
  }
  let_go_on();
  co_return Result<void>{};
}

void VolumeHost::let_go_on() {
  // By a step from before.
  if (suspended_) return;
  for (const Id128& id : std::exchange(paused_, {})) {
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->resume();
  }
}

void VolumeHost::suspend() {
  suspended_ = true;
  for (const auto& [id, volume] : volumes_) {
    volume->hold();
    paused_.insert(id);
  }
}

void VolumeHost::bar() {
  for (const Id128& id : paused_) {
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->bar();
  }
  set(Paths());
  if (context_.doubts != nullptr) context_.doubts->settled();
}

Task<void> VolumeHost::drain(Time until) {
  Deadline deadline(context_.loop, until);
  // A copy: the map may change meanwhile.
  const auto volumes = volumes_;
  for (const auto& [id, volume] : volumes) (void)co_await volume->pause(deadline.token());
}

std::shared_ptr<Volume> VolumeHost::find(Id128 volume) const {
  const auto found = volumes_.find(volume);
  return found == volumes_.end() ? nullptr : found->second;
}

// A node that has started again has forgotten reservations that weren't to be kept, and told nobody.
void VolumeHost::tell_lost(Id128 volume, const ReservationState& before, const ReservationState& after) {
  std::vector<ReservationNotice> notices;
  for (const Registrant& one : before.registrants) {
    using Kind = ReservationNotice::Kind;
    if (after.find(one.host) == nullptr) {
      notices.push_back({Kind::registration_preempted, one.host});
    } else if (before.type != ReservationType::none && after.type == ReservationType::none) {
      notices.push_back({Kind::reservation_released, one.host});
    }
  }
  if (notices.empty()) return;
  for (size_t i = 0; i < listeners_.size(); ++i) listeners_[i]->reservation_changed(volume, notices);
}

void VolumeHost::set(const HostUpdate::OneVolume& volume) {
  std::shared_ptr<StoredVolume>& here = volumes_[volume.info.id];
  if (here == nullptr) {
    here = std::make_shared<StoredVolume>(context_, volume.info, volume.layers);
  } else {
    const auto window = here->window();
    here->set(volume.info, volume.layers);
    windows_changed_ |= here->window() != window;
  }
  here->set_reservations(volume.reservations);
  here->set_budgets(volume.budgets);
}

void VolumeHost::set(const TargetRecord& target, const HostUpdate& update) {
  Target next{.id = target.id,
              .name = target.name,
              .hosts = target.hosts,
              .name_tag = target.name_tag,
              .closed = target.closed};
  if (update.new_members.contains(target.id)) next.new_members = update.new_members.at(target.id);
  for (const auto& [number, id] : target.members) {
    if (const auto volume = volumes_.find(id); volume != volumes_.end()) next.volumes.emplace(number, volume->second);
  }
  targets_[target.name] = std::make_shared<const Target>(std::move(next));
}

void VolumeHost::note_revocations(const std::string& target, const TargetRecord* next) {
  const auto before = targets_.find(target);
  if (before == targets_.end()) return;
  const bool all = next == nullptr || (next->closed && !before->second->closed) ||
                   may_shut_out_hosts(before->second->hosts, next->hosts);
  for (const auto& [number, volume] : before->second->volumes) {
    const Id128 id = volume->info().id;
    if (!all && next->members.contains(number) && next->members.at(number) == id) continue;
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->note_revocation();
  }
}

void VolumeHost::set(const Paths& paths) {
  if (!std::exchange(windows_changed_, false) && paths == paths_) return;
  paths_ = paths;
  // By number: a listener may go meanwhile.
  for (size_t i = 0; i < listeners_.size(); ++i) listeners_[i]->paths_changed();
}

Task<Result<void>> VolumeHost::add_activity(Activities* to) {
  for (const auto& [id, volume] : volumes_) {
    if (const Activity* activity = volume->activity()) to->volumes[id] += *activity;
  }
  for (const Listener* listener : listeners_) listener->list_sessions(to->sessions);
  co_return Result<void>{};
}

void VolumeHost::find_gone(const HostUpdate& update, std::vector<Id128>& volumes,
                           std::vector<std::string>& targets) const {
  std::set<Id128> known;
  for (const HostUpdate::OneVolume& volume : update.volumes) known.insert(volume.info.id);
  for (const auto& [id, volume] : volumes_) {
    if (!known.contains(id)) volumes.push_back(id);
  }
  std::set<std::string> names;
  for (const TargetRecord& target : update.targets) names.insert(target.name);
  for (const auto& [name, target] : targets_) {
    if (!names.contains(name)) targets.push_back(name);
  }
}

Task<Result<void>> VolumeHost::apply(const HostUpdate* update) {
  std::vector<Id128> gone_volumes = update->gone_volumes;
  std::vector<std::string> gone_targets = update->gone_targets;
  if (update->complete) {
    suspended_ = false;
    find_gone(*update, gone_volumes, gone_targets);
    // The node has let all end that was begun before.
    if (context_.doubts != nullptr) context_.doubts->settled();
  }
  for (const HostUpdate::OneVolume& volume : update->volumes) {
    const auto known = update->complete ? volumes_.find(volume.info.id) : volumes_.end();
    if (known == volumes_.end()) {
      set(volume);
      continue;
    }
    const ReservationState before = known->second->reservations();
    // The node has what was counted.
    known->second->forget_activity();
    known->second->forget_places();
    set(volume);
    tell_lost(volume.info.id, before, volume.reservations);
  }
  // News of gateways say nothing about what is in doubt.
  const bool of_volumes = update->complete || !update->paths;
  for (const Id128& id : of_volumes ? std::exchange(frozen_, {}) : std::set<Id128>()) {
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->freeze(false);
  }
  for (const Id128& id : gone_volumes) {
    if (const auto found = volumes_.find(id); found != volumes_.end()) found->second->remove();
  }
  for (const TargetRecord& target : update->targets) note_revocations(target.name, &target);
  for (const std::string& name : gone_targets) note_revocations(name, nullptr);
  if (of_volumes) let_go_on();
  for (const Id128& id : gone_volumes) volumes_.erase(id);
  for (const TargetRecord& target : update->targets) set(target, *update);
  for (const std::string& name : gone_targets) targets_.erase(name);
  // By number: a listener may go meanwhile.
  const bool changed = !update->targets.empty() || !gone_targets.empty();
  for (size_t i = 0; changed && i < listeners_.size(); ++i) listeners_[i]->targets_changed();
  if (update->paths || windows_changed_) set(update->paths.value_or(paths_));
  if (update->news.volume.is_zero()) co_return Result<void>{};
  for (size_t i = 0; i < listeners_.size(); ++i) {
    listeners_[i]->reservation_changed(update->news.volume, update->news.notices);
  }
  co_return Result<void>{};
}

void VolumeHost::close() {
  for (const auto& [id, volume] : volumes_) volume->remove();
  suspended_ = false;
  let_go_on();
  if (context_.doubts != nullptr) context_.doubts->settled();
  targets_.clear();
  volumes_.clear();
}

}  // namespace cairn::block
