// VolumeHost: the volumes of one reactor, as the catalog has them, and what its gateways see of them. It has no
// catalog: it is told what has changed.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <vector>

#include "block/exports.h"
#include "block/manager/host_control.h"
#include "block/volumes/stored_volume.h"

namespace cairn::block {

class VolumeHost final : public Exports, public HostControl {
 public:
  explicit VolumeHost(const StoredVolume::Context& context) : context_(context) {}
  VolumeHost(const VolumeHost&) = delete;
  VolumeHost& operator=(const VolumeHost&) = delete;

  Task<Result<void>> pause(std::set<Id128> volumes, Time until) override;
  Task<Result<void>> resume(std::set<Id128> frozen) override;
  Task<Result<void>> apply(const HostUpdate* update) override;
  Task<Result<void>> add_activity(Activities* to) override;

  // For a gateway that has lost its node: calls that come wait, for it may be back in a moment, and after bar() they
  // answer unavailable. Until a complete update is applied.
  void suspend();
  void bar();
  // In a cluster, the manager can change volumes without this gateway from then on.
  void set_lease_end(Time end) { lease_end_ = end; }
  // After suspend(): until no call is in flight on any volume, or the time has come.
  Task<void> drain(Time until);

  // Gives back what the volumes hold, on their thread. Nobody uses them any more.
  void close();

  // Null: none.
  std::shared_ptr<Volume> find(Id128 volume) const;
  // Of the volume's own layer. 0: there is no such volume.
  uint32_t layer_number(Id128 volume) const {
    return volumes_.contains(volume) ? volumes_.at(volume)->layer_number() : 0;
  }

  const Targets& targets() const override { return targets_; }
  const Paths& paths() const override { return paths_; }
  bool is_current() const override { return !suspended_ && context_.loop.now() < lease_end_; }
  void add(Listener& listener) override { listeners_.push_back(&listener); }
  void remove(Listener& listener) override { std::erase(listeners_, &listener); }

 private:
  void set(const HostUpdate::OneVolume& volume);
  void set(const TargetRecord& target, const HostUpdate& update);
  void set(const Paths& paths);
  void tell_lost(Id128 volume, const ReservationState& before, const ReservationState& after);
  // Adds what isn't in a complete update.
  void find_gone(const HostUpdate& update, std::vector<Id128>& volumes, std::vector<std::string>& targets) const;
  // `next`: what the target becomes; null: it is removed.
  void note_revocations(const std::string& target, const TargetRecord* next);
  void let_go_on();

  StoredVolume::Context context_;
  std::map<Id128, std::shared_ptr<StoredVolume>> volumes_;
  std::set<Id128> paused_;
  std::set<Id128> frozen_;
  bool suspended_ = false;
  Time lease_end_ = Time::never();
  bool windows_changed_ = false;  // and the listeners have not been told
  Targets targets_;
  Paths paths_;
  std::vector<Listener*> listeners_;
};

}  // namespace cairn::block
