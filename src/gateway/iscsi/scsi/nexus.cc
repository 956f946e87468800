#include "gateway/iscsi/scsi/nexus.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/typed_text.h"

namespace cairn::scsi {
namespace {

void add_once(std::vector<Sense>& attentions, const Sense& attention) {
  if (std::ranges::find(attentions, attention) == attentions.end()) attentions.push_back(attention);
}

// Without the ISID, which may differ in the next session.
std::string initiator_name_of(const Nexus::Names& names) {
  return lower_case(names.initiator_port.substr(0, names.initiator_port.rfind(",i,")));
}

}  // namespace

std::optional<uint32_t> decode_lun(uint64_t field) {
  if ((field & 0xffffffffffff) != 0) return std::nullopt;  // further levels
  const auto first = static_cast<uint32_t>(field >> 48);
  switch (first >> 14) {
    case 0:
      if ((first & 0x3f00) != 0) return std::nullopt;  // another bus
      return first;
    case 1:
      return first & 0x3fff;
    default:
      return std::nullopt;
  }
}

uint64_t encode_lun(uint32_t lun) { return uint64_t{lun < 256 ? lun : 0x4000 | lun} << 48; }

Nexus::Nexus(Names names, std::shared_ptr<const block::Target> target, const block::Paths& paths)
    : names_(std::move(names)),
      registrant_(fmt::format("iscsi:{},t,{:#06x}", names_.initiator_port, names_.target_port)),
      target_(known_.visible_part(std::move(target))),
      paths_(paths) {
  for (const auto& [number, volume] : target_->volumes) {
    units_[lun_of(number)] = {.seen = volume->info(), .attentions = {kPowerOn}};
  }
  compare_paths();
}

std::shared_ptr<block::Volume> Nexus::volume(uint32_t lun) const {
  const auto at = target_->volumes.find(lun + 1);
  return at == target_->volumes.end() ? nullptr : at->second;
}

void Nexus::note_resumed() {
  resumed_ = true;
  unverified_ = target_->new_members;
}

void Nexus::note_identified(uint32_t lun) {
  const auto found = target_->new_members.find(lun + 1);
  if (found != target_->new_members.end()) {
    // A refused host still has the old disk, to which udev sends INQUIRY too.
    if (resumed_ && found->second->refused.contains(initiator_name_of(names_))) return;
    found->second->informed.add(initiator_name_of(names_));
  }
  unverified_.erase(lun + 1);
}

bool Nexus::may_mean_other_volume(uint32_t lun) {
  const auto found = unverified_.find(lun + 1);
  if (found == unverified_.end()) return false;
  block::InformedHosts& hosts = *found->second;
  if (hosts.informed.contains(initiator_name_of(names_))) {
    unverified_.erase(found);
    return false;
  }
  if (resumed_ && !hosts.refused.contains(initiator_name_of(names_))) {
    hosts.refused.add(initiator_name_of(names_));
    LOG(warn,
        "iscsi: refusing LUN {} to {}, which may mean an earlier volume; log out all of its sessions with the "
        "target, then log in again",
        lun, initiator_name_of(names_));
  }
  return true;
}

void Nexus::update(std::shared_ptr<const block::Target> target) {
  for (const auto& [lun, unit] : units_) detached_.insert(unit.seen.id);
  target_ = known_.visible_part(std::move(target));
  for (const auto& [number, volume] : target_->volumes) detached_.erase(volume->info().id);
  std::map<uint32_t, Unit> units;
  bool other_luns = units_.size() != target_->volumes.size();
  for (const auto& [number, volume] : target_->volumes) {
    Unit unit{.seen = volume->info()};
    if (const auto old = units_.find(lun_of(number)); old == units_.end()) {
      unit.attentions = {kPowerOn};
      other_luns = true;
      if (target_->new_members.contains(number)) unverified_[number] = target_->new_members.at(number);
    } else {
      unit.attentions = std::move(old->second.attentions);
      unit.access = old->second.access;
      const block::VolumeInfo& before = old->second.seen;
      if (before.read_only != unit.seen.read_only) {
        add_once(unit.attentions, kInquiryDataChanged);
      }
      if (before.blocks() != unit.seen.blocks() || before.block_bytes != unit.seen.block_bytes) {
        add_once(unit.attentions, kCapacityChanged);
      }
    }
    units.emplace(lun_of(number), std::move(unit));
  }
  units_ = std::move(units);
  compare_paths();
  if (!other_luns) return;
  for (const auto& [lun, unit] : units_) attend(lun, kLunsChanged);
}

void Nexus::restore(State state, std::shared_ptr<const block::Target> target) {
  detached_ = std::move(state.detached);
  known_ = std::move(state.known);
  resumed_ = state.resumed;
  unverified_ = std::move(state.unverified);
  units_ = std::move(state.units);
  copies_ = std::move(state.copies);
  update(std::move(target));
}

void Nexus::compare_paths() {
  const uint16_t port = names_.target_port;
  const block::Paths of_target = paths_.of_target(target().name, port);
  for (const auto& [number, volume] : target_->volumes) {
    Unit& unit = units_.at(lun_of(number));
    const block::PathState access = of_target.state(paths_.current_group(*volume), port);
    if (unit.access && unit.access != access) add_once(unit.attentions, kAccessStateChanged);
    unit.access = access;
  }
}

void Nexus::attend(uint32_t lun, const Sense& attention) {
  const auto at = units_.find(lun);
  if (at != units_.end()) add_once(at->second.attentions, attention);
}

void Nexus::attend_volume(Id128 volume, const Sense& attention) {
  for (const auto& [lun, unit] : units_) {
    if (unit.seen.id == volume) attend(lun, attention);
  }
}

std::optional<Sense> Nexus::take_attention(uint32_t lun) {
  const auto at = units_.find(lun);
  if (at == units_.end() || at->second.attentions.empty()) return std::nullopt;
  const Sense first = at->second.attentions.front();
  at->second.attentions.erase(at->second.attentions.begin());
  // Told once: the initiator looks at all of them anyway.
  if (first == kLunsChanged) {
    for (auto& [lun_of_other, unit] : units_) std::erase(unit.attentions, kLunsChanged);
  }
  return first;
}

Nexus::Use::Use(Nexus& nexus, std::vector<Id128> volumes, CancelToken command)
    : nexus_(nexus),
      volumes_(std::move(volumes)),
      with_command_(command, [](void* self) { static_cast<Use*>(self)->ended_.cancel(); }, this) {
  if (command.cancelled()) ended_.cancel();
  nexus.uses_.push_back(this);
}

void Nexus::end_uses(Id128 volume) {
  for (Use* use : uses_) {
    if (std::ranges::count(use->volumes_, volume) > 0) use->ended_.cancel();
  }
}

void Nexus::keep_copy_result(uint8_t list, CopyResult result) { copies_[list] = result; }

std::optional<Nexus::CopyResult> Nexus::take_copy_result(uint8_t list) {
  const auto kept = copies_.extract(list);
  return kept ? std::optional(kept.mapped()) : std::nullopt;
}

}  // namespace cairn::scsi
