// HostSet: everything that serves volumes (this process's reactors, gateways and direct clients), addressed as one. It
// pauses them, sends them catalog changes and paths, and sums their statistics.
//
// Invariants:
// - A slot has at most one direct client, and a direct client is never a path.
// - All reactors of this process share one Budgets for each volume with limits.
// - The counters of a removed host stay in activity() until the term ends.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "block/catalog.h"
#include "block/direct/volume_filter.h"
#include "block/manager/host_control.h"
#include "block/targets/new_member_tracker.h"
#include "reactor/loop.h"

namespace cairn::block {

class HostSet {
 public:
  // `loop` and `local` outlive the set. `own` is the path that leads to `local`.
  HostSet(Loop& loop, VolumeHosts& local, Gateway own) : loop_(loop), local_(&local), paths_(std::move(own)) {}

  // Forgets all hosts, including the local ones: in a cluster, they join as a gateway.
  void reset();
  // Takes over the paths of the previous manager, before any gateway is added.
  void inherit(Paths paths) { paths_ = std::move(paths); }

  // A new host receives its part of `catalog`. It must stay alive until it is removed.
  Task<void> add_gateway(Gateway gateway, HostControl* host, bool is_node, const Catalog& catalog);
  Task<Result<void>> add_direct(Id128 slot, DirectClient client, HostControl* host, const Catalog& catalog);
  // Does nothing if another host has taken the number.
  Task<void> remove_gateway(uint16_t number, const HostControl* host);
  Task<void> remove_direct(Id128 slot);
  // After an interruption, activity() reports for a while that these volumes may have hosts that it doesn't list.
  void await_hosts(const Catalog& catalog);

  // Waits for the requests in flight and blocks new ones until resume() or publish(), even if it fails.
  Task<Result<void>> pause(std::set<Id128> volumes);
  // The `frozen` volumes stay read-only until the next update.
  Task<void> resume(std::set<Id128> frozen = {});
  // `catalog` already contains the change.
  Task<void> publish(const Catalog& catalog, const CatalogChange& change, ReservationNews news);
  void set_leaders(WindowLeaders leaders) { paths_.set_leaders(std::move(leaders)); }
  Task<void> publish_paths();

  const Paths& paths() const { return paths_; }
  bool has_gateways() const { return !gateways_.empty(); }
  std::vector<DirectClient> direct_clients_of(Id128 volume) const;
  Task<Activities> activity();
  Task<std::map<SessionSlot, Activity>> external_activity();

 private:
  // Runs the step on the local hosts in turn, then on all others at once. Returns the first error.
  Task<Result<void>> on_all(VolumeHosts::Step step);
  HostUpdate update_of(const Catalog& catalog, const CatalogChange& change);
  std::shared_ptr<Budgets> budgets_of(const VolumeRecord& volume);

  Loop& loop_;
  VolumeHosts* local_;  // null in a cluster
  Paths paths_;
  std::map<uint16_t, HostControl*> gateways_;          // by number
  std::set<uint16_t> node_gateways_;                   // the gateways that are nodes of the cluster
  std::map<Id128, VolumeFilter> direct_;               // by slot
  std::map<Id128, std::shared_ptr<Budgets>> budgets_;  // by volume
  std::map<Id128, Time> awaited_until_;                // by volume
  Activities past_activities_;                         // of removed hosts
  std::optional<NewMemberTracker> new_members_;        // from the first publish() of a single node on
};

}  // namespace cairn::block
