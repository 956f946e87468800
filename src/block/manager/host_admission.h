// HostAdmission: lets gateways and direct clients join and leave the HostSet.
//
// Invariants:
// - Hosts join and leave under the change lock, so each sees all steps of a change or none.
// - A new host starts from a settled catalog.
#pragma once

#include "block/manager/catalog_committer.h"
#include "block/manager/host_set.h"

namespace cairn::block {

class HostAdmission {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  HostAdmission(Loop& loop, client::Client& client, ManagerTerm& term, HostSet& hosts, CatalogCommitter& committer,
                Semaphore& change_lock)
      : loop_(loop), client_(client), term_(term), hosts_(hosts), committer_(committer), change_lock_(change_lock) {}

  // Another process that serves the volumes: `host` is told all that there is, and from then on takes part in each
  // change. In place of the one of that number, if there is one. `host` stays until remove_gateway() has returned.
  Task<Result<void>> add_gateway(Gateway gateway, HostControl* host, CallContext context, bool is_node = false);
  Task<void> remove_gateway(uint16_t number, const HostControl* host);
  // In place of that for a direct client, which takes part only in the changes of its volume.
  Task<void> remove_direct(Id128 slot);
  // Tells all gateways, unless nothing has changed.
  Task<void> publish_leaders(WindowLeaders leaders, CancelToken cancel);
  Task<Result<void>> forget_gateway(uint16_t number, CallContext context);

 private:
  Task<Result<void>> add_direct(DirectClient client, HostControl* host, CallContext context);

  Loop& loop_;
  client::Client& client_;
  ManagerTerm& term_;
  HostSet& hosts_;
  CatalogCommitter& committer_;
  Semaphore& change_lock_;
};

}  // namespace cairn::block
