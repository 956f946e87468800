// CatalogCommitter: owns the catalog in memory, and keeps it, the stored catalog and the hosts in agreement.
//
//   pause the volumes ─► one conditional batch ─► apply in memory ─► publish ─► drain revoked hosts
//                                 └─ outcome unknown ─► barrier ─► reload ─► publish the difference
//
// Invariants:
// - Outside an editor, the catalog in memory contains only changes that are stored.
// - Changes are planned, committed and resolved only under the change lock.
// - No change is committed while the outcome of an earlier one is unknown. If it can't be resolved, a single node
//   resumes its hosts and keeps trying, and a cluster's manager resigns.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "block/catalog/catalog_change.h"
#include "block/catalog_backup.h"
#include "block/manager/fencing.h"
#include "block/manager/host_set.h"
#include "block/manager/manager_term.h"

namespace cairn::block {

// The result of an editor, before it is stored. CatalogEdit describes the fields.
struct ChangePlan {
  CatalogChange change{};
  std::set<Id128> pauses{};
  std::set<Id128> drains{};
  std::set<Id128> frozen_in_doubt{};
  std::optional<LayerRecord> if_empty{};
  ReservationNews news{};
  std::optional<kv::Mutation> receipt{};
  std::vector<kv::Mutation> used_layers{};
};

class CatalogCommitter {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  CatalogCommitter(Loop& loop, client::Client& client, ManagerTerm& term, HostSet& hosts, CatalogBackup& backup,
                   Semaphore& change_lock)
      : loop_(loop), client_(client), term_(term), hosts_(hosts), backup_(backup), change_lock_(change_lock) {}

  const Catalog& catalog() const { return catalog_; }
  // False: the stored catalog may differ from catalog().
  bool settled() const { return settled_; }

  // Reads the stored catalog, after restoring backups if necessary.
  Task<Result<Catalog>> load(CallContext context);
  // Replaces the catalog, and publishes the difference.
  Task<Result<void>> adopt(Catalog stored);
  // Replaces the catalog at the start of a term, when there are no hosts.
  void install(Catalog stored) { catalog_ = std::move(stored); }

  // The remaining calls need the change lock.
  // Forgets the catalog, and fences as a cluster's manager from now on.
  void reset();
  // Marks the catalog as unsettled if the system group has lost changes.
  void check_for_loss();
  Task<Result<void>> ensure_settled();
  // Runs the editor, and leaves the catalog unchanged.
  Result<ChangePlan> make_plan(const CatalogChanger::Editor& editor, std::map<uint64_t, uint32_t> used_layers);
  Task<Result<void>> commit(ChangePlan plan, CallContext context);

 private:
  // Pauses the volumes, and waits for the writes of fenced gateways. `change`: the one that follows, or null.
  Task<Result<void>> quiesce(std::set<Id128> volumes, const CatalogChange* change);
  // After a failure, it resumes the hosts or resolves the outcome.
  Task<Result<void>> store_plan(ChangePlan& plan, CallContext context);
  Task<Result<void>> drain(std::set<Id128> volumes);
  // On success, no batch that was sent earlier can still take effect.
  Task<Result<void>> barrier(CallContext context);
  // If the reload fails on a single node, the `frozen` volumes become read-only.
  Task<Result<void>> settle(std::set<Id128> frozen = {});
  Task<void> settle_later();
  Task<Result<void>> lock_and_settle();
  Task<Result<void>> reload();

  Loop& loop_;
  client::Client& client_;
  ManagerTerm& term_;
  HostSet& hosts_;
  CatalogBackup& backup_;
  Semaphore& change_lock_;
  LocalFencing local_fencing_{loop_, client_, term_, hosts_};
  LeaseFencing lease_fencing_{loop_, client_, term_};
  Fencing* fencing_ = &local_fencing_;
  Catalog catalog_;
  bool settled_ = true;
  ReservationNews news_in_doubt_;  // published if their change turns out to be stored
};

}  // namespace cairn::block
