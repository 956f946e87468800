// VolumeManager: makes, changes and removes volumes, snapshots and targets; one for all reactors of a node.
//
//   a change:  the volumes it is about pause on all reactors ─► one conditional batch in the system group ─► every
//              reactor is told what has changed, and goes on
//
// So a snapshot of one or many volumes holds one moment: no write is under way in it, and what was answered before is
// in it. What nobody can see any more is removed in the background (LayerCleaner).
//
// A call names an existing volume as find_volume() does.
//
// Errors of all calls: invalid_argument (with what would be right), not_found, already_exists, condition_failed (still
// in use), no_space, and the client's. After an error that leaves it open whether the change was made, the catalog is
// read again before anything goes on, so that all reactors agree with what is stored. If that can't be found out within
// seconds, because the device or the store behind the system group has failed, hosts don't wait for it:
//
// - A snapshot: the volume goes on in its old layer. If the snapshot was made after all, it holds the moment at which
//   that is found out, and nothing is lost.
// - A way back or a removal: what is written now would be lost if the change was made. So the volume can be read, and
//   changes answer unavailable.
//
// No other change is made until it is known.
//
// In a cluster every node has a manager, of which one at a time has a term (ClusterManager). All gateways are remote to
// it, its own node's too. It leaves the volumes paused and resigns where a single node's would let hosts go on in
// doubt.
//
// This class starts and stops the parts in manager/, and turns an administrator's calls into editors of the catalog.
// README.md has a map of the parts.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "block/catalog.h"
#include "block/catalog_backup.h"
#include "block/corrupt_ranges.h"
#include "block/layers/layer_cleaner.h"
#include "block/manager/catalog_committer.h"
#include "block/manager/change_queue.h"
#include "block/manager/host_admission.h"
#include "block/manager/host_control.h"
#include "block/manager/host_set.h"
#include "block/manager/manager_term.h"
#include "block/manager/number_guard.h"
#include "block/manager/requests.h"
#include "block/manager/staged_volumes.h"
#include "block/placement/current_leader.h"
#include "block/placement/volume_widths.h"
#include "block/volumes/stored_volume.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::block {

class VolumeManager final : public CatalogKeeper {
 public:
  using CallContext = client::CallContext;

  // All outlive the manager.
  struct Context {
    Loop& loop;
    client::Client& client;
    mem::Pool& pool;
    const WallClock& wall;
    VolumeHosts& hosts;
    Gateway own{.number = 1};  // what these hosts' gateways are to others
    PoolSurveyor* surveyor = nullptr;
  };
  explicit VolumeManager(const Context& context);
  VolumeManager(const VolumeManager&) = delete;
  VolumeManager& operator=(const VolumeManager&) = delete;

  // Loads the catalog and gives it to all reactors. Reservations that aren't to be kept through power loss are gone.
  // If it lies on a missing or broken device, which is an error of client::out_of_service, it goes on trying by itself.
  Task<Result<void>> start(CallContext context);
  // First: changes whose outcome is being found out end, so that those who wait for them do, too.
  void cancel() { term_.scope().cancel(Errc::closed); }
  Task<void> stop();

  // In place of start(), in a cluster. Loads the catalog. `epoch` is a condition of every batch from now on. Gateways
  // may be added, and changes wait for open_term().
  Task<Result<void>> begin_term(kv::Condition epoch, Paths paths, CallContext context);
  // Every gateway that can reach data has been added. After a power loss, non-persistent reservations are erased.
  enum class PowerLoss : bool { no, yes };
  Task<Result<void>> open_term(PowerLoss power_loss, CallContext context);
  // No change is stored from now on, and known() says so. What is paused stays paused.
  void resign();
  // Resigns, waits for the work in flight, and forgets all. Also ends the time as a single node's manager.
  Task<void> end_term();
  // Errors: another manager may have been elected.
  Task<Result<void>> confirm(CallContext context);

  const Catalog& catalog() const { return committer_.catalog(); }
  // The error: why the catalog isn't known. Then it is empty, and changes answer the same.
  const Result<void>& known() const { return term_.known(); }
  // False: the catalog is the one before a change whose outcome isn't known.
  bool settled() const { return committer_.settled(); }
  // Removed, and their space not free yet.
  size_t layers_to_clean() const { return cleaner_.waiting(); }

  using NewVolume = block::NewVolume;
  Task<Result<void>> create(NewVolume wanted, CallContext context);
  std::string_view pool_of(const VolumeRecord& volume) const;
  VolumePlacement placement_of(const VolumeRecord& volume) const { return widths_.placement_of(volume); }
  // None: the volume is wide, or does not exist.
  Task<std::optional<CurrentLeader>> current_leader(std::string name, CancelToken cancel);
  // Also widens the other volumes of its window. The groups split in the background.
  Task<Result<void>> widen(std::string name, uint32_t width, CallContext context);
  // The widths that the catalog has and the cluster map does not.
  std::vector<WindowWidth> missing_widths() const { return widths_.missing(); }
  // What is beyond a smaller size is lost, so that must be meant.
  Task<Result<void>> resize(std::string name, uint64_t bytes, bool may_shrink, CallContext context);
  Task<Result<void>> rename(std::string name, std::string to, CallContext context);
  Task<Result<void>> remove(std::string name, bool with_snapshots, CallContext context);
  // What the volume has data for, its own and what it shares with snapshots and clones, in whole chunks.
  Task<Result<uint64_t>> mapped_bytes(std::string name, CallContext context);
  template <typename T>
  using Revise = block::Revise<T>;
  // What all its users together may do from now on.
  Task<Result<void>> limit(std::string name, Revise<Limits> revise, CallContext context);
  Task<Result<void>> label(std::string name, Revise<ResourceLabels> revise, CallContext context);
  // What has been done with each volume since the node started, on all reactors together.
  Task<Activities> activity();
  // That of each gateway process and direct client, over all volumes: the I/O that no node's own metrics count.
  Task<std::map<SessionSlot, Activity>> external_activity();
  // The same for Prometheus: see volume_metrics.h.
  Task<std::string> metrics();

  // Whether something of the volume may have been lost in a recovery, or with a device, which fails I/O there.
  bool may_have_lost(const VolumeRecord& volume) const;
  // See last_data_loss().
  uint64_t last_loss(const VolumeRecord& volume) const;
  // The names of those volumes, and of the ones that may have data in `unavailable`. On any node.
  Task<Result<std::vector<std::string>>> find_lost(std::set<engine::GroupId> unavailable, CallContext context);
  // See find_corrupt_ranges(). On any node.
  Task<Result<std::vector<CorruptRange>>> find_corrupt(std::set<engine::ChunkId> suspects,
                                                       std::optional<Id128> only_volume, CallContext context);
  // What is lost reads as zeroes from now on, also in the snapshots and clones that share it.
  Task<Result<void>> accept_loss(std::string name, CallContext context);

  using NewSnapshot = block::NewSnapshot;
  // Of all these volumes at one moment.
  Task<Result<void>> snapshot(std::vector<std::string> volumes, NewSnapshot snapshot, CallContext context);
  Task<Result<void>> label_snapshot(std::string volume, std::string snapshot, Revise<ResourceLabels> revise,
                                    CallContext context);
  Task<Result<void>> remove_snapshot(std::string volume, std::string snapshot, CallContext context);
  // The volume becomes what it was; what was written since is lost unless there is another snapshot of it.
  Task<Result<void>> roll_back(std::string volume, std::string snapshot, CallContext context);

  StagedVolumes& staged() { return staged_; }

  using TargetSettings = block::TargetSettings;
  Task<Result<void>> create_target(std::string name, TargetSettings settings, CallContext context);
  // Creates a target from a backup, with its NQN, IQN and access list. Its members' numbers are only reserved.
  Task<Result<void>> restore_target(TargetRecord saved, CallContext context);
  Task<Result<void>> update_target(std::string name, Revise<TargetSettings> revise, CallContext context);
  Task<Result<void>> remove_target(std::string name, CallContext context);
  using Attachment = block::Attachment;
  Task<Result<void>> attach(std::string target, std::string volume, Attachment how, CallContext context);
  // This and expel_host() return when the writes in flight have ended. They wait before they return not_found, too,
  // since an earlier attempt may have made the change and then timed out.
  Task<Result<void>> detach(std::string target, std::string volume, CallContext context);
  // Adds the host or replaces what is known of it; and back. The first one closes the target to all others.
  Task<Result<void>> admit_host(std::string target, std::string name, Revise<HostEntry> revise, CallContext context);
  Task<Result<void>> expel_host(std::string target, std::string host, CallContext context);

  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, CallContext context) override;
  // Does nothing if `receipt` is stored already; else stores it with the change.
  Task<Result<void>> reserve_once(Id128 volume, ReservationCommand command, kv::Mutation receipt, CallContext context);
  Task<Result<void>> join_family(Id128 volume, Id128 relative, CallContext context) override;

  // Where gateways and direct clients come and go.
  HostAdmission& admission() { return admission_; }
  std::vector<DirectClient> direct_clients_of(Id128 volume) const;
  // All hosts that had come by it have gone: SPC-2 reservations end with them.
  // Errors: unavailable, if some are left.
  Task<Result<void>> release_hosts_of(uint16_t gateway);
  const Paths& paths() const { return hosts_.paths(); }
  // Those that have ever joined, by number: the identifiers that they gave themselves.
  Task<Result<std::map<uint16_t, Id128>>> known_gateways(CallContext context);
  // Its number may become another one's. Errors: condition_failed: it serves.
  Task<Result<void>> forget_gateway(uint16_t number, CallContext context);

 private:
  Task<Result<void>> try_to_start(CallContext context);
  Task<void> start_later();
  void start_cleaner();
  Task<Result<void>> change_size(std::string name, uint64_t bytes, bool may_shrink, CallContext context);
  Task<Result<void>> clear(VolumeRecord volume, std::vector<LayerRecord> layers, Range range, CallContext context);

  Loop& loop_;
  client::Client& client_;
  mem::Pool& pool_;
  const WallClock& wall_;
  // Whoever needs both locks takes them in this order.
  Semaphore resize_lock_;
  Semaphore change_lock_;
  // Each part refers only to those above it.
  ManagerTerm term_;
  HostSet hosts_;
  CatalogBackup backup_;
  CatalogCommitter committer_;
  NumberGuard numbers_;
  HostAdmission admission_;
  ChangeQueue changes_;
  VolumeWidths widths_;
  StagedVolumes staged_;
  LayerCleaner cleaner_;
};

}  // namespace cairn::block
