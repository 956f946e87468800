// Fencing: what keeps a host from writing once a change has taken its access away. A manager starts with the local
// kind, and changes to the leased kind for good when it joins a cluster.
#pragma once

#include <set>

#include "block/cluster/fence_barrier.h"
#include "block/manager/host_set.h"
#include "block/manager/manager_term.h"
#include "block/manager/waiting.h"
#include "client/client.h"

namespace cairn::block {

class Fencing {
 public:
  // After a pause: waits for the writes that fenced gateways have sent to the pool.
  virtual Task<Result<void>> await_late_writes(control::PoolId pool) = 0;
  // After a stored change that fences a host for good: waits until the loss of a device can't undo it.
  virtual Task<void> secure_change() = 0;
  // The outcome of a change can't be resolved now. The `frozen` volumes would lose their writes if it was stored.
  virtual Task<void> on_unresolved(std::set<Id128> frozen) = 0;

 protected:
  ~Fencing() = default;
};

// A single node expels a gateway at its own servers, and no other manager can take over.
class LocalFencing final : public Fencing {
 public:
  LocalFencing(Loop& loop, client::Client& client, ManagerTerm& term, HostSet& hosts)
      : loop_(loop), client_(client), term_(term), hosts_(hosts) {}

  Task<Result<void>> await_late_writes(control::PoolId /*pool*/) override { co_return Result<void>{}; }
  // The copy of the catalog lags. If it replaced a lost device, the host could write beside its successor.
  Task<void> secure_change() override {
    co_await client_.await_copies(client_.system_group(), loop_.now(), term_.token());
  }
  Task<void> on_unresolved(std::set<Id128> frozen) override { return hosts_.resume(std::move(frozen)); }

 private:
  Loop& loop_;
  client::Client& client_;
  ManagerTerm& term_;
  HostSet& hosts_;
};

// In a cluster a gateway's lease expires, and the next manager resolves what this one leaves paused.
class LeaseFencing final : public Fencing {
 public:
  LeaseFencing(Loop& loop, client::Client& client, ManagerTerm& term) : loop_(loop), client_(client), term_(term) {}

  Task<Result<void>> await_late_writes(control::PoolId pool) override {
    return complete_fence_barrier(loop_, client_, pool,
                                  {.deadline = loop_.now() + kCatalogStoreTimeout, .cancel = term_.token()});
  }
  Task<void> secure_change() override { co_return; }
  Task<void> on_unresolved(std::set<Id128> /*frozen*/) override { co_return term_.resign(); }

 private:
  Loop& loop_;
  client::Client& client_;
  ManagerTerm& term_;
};

}  // namespace cairn::block
