// ManagerTerm: whether this manager may change the catalog, and the background work that ends with that right.
//
//   single node:  loading ─► open
//   cluster:      idle ─► loading ─► fencing old gateways ─► open ─► resigned ─► idle
//
// Invariants:
// - Only a cluster's manager has an epoch, and it is a condition of every batch. A deposed manager stores nothing.
// - No background work survives into the next term.
#pragma once

#include <memory>
#include <optional>

#include "client/client.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::block {

class ManagerTerm {
 public:
  using CallContext = client::CallContext;

  // Both outlive the term.
  ManagerTerm(Loop& loop, client::Client& client);

  // The error says why this manager has no valid catalog.
  const Result<void>& known() const { return known_; }
  // Each term has a new scope, so callers must not keep the reference.
  Scope& scope() { return *scope_; }
  CancelToken token() { return scope_->token(); }

  void begin(kv::Condition epoch);
  void on_load_failed(const Error& error);
  void on_loaded() { known_ = {}; }
  // Between these two calls, wait_until_open() blocks.
  void hold_changes() { open_.reset(); }
  void open() { open_.set(); }
  // Cancels the background work, and fails the changes that wait.
  void resign();
  // Becomes an idle manager of a cluster. The scope must have been joined.
  void reset();

  // Errors: unavailable.
  Task<Result<void>> wait_until_open(CallContext context);
  // Checks the epoch in the system group, and resigns if another manager has been elected.
  Task<Result<void>> confirm(CallContext context);
  // Runs the batch in the system group.
  Task<Result<void>> store(kv::Batch batch, CallContext context);

 private:
  Loop& loop_;
  client::Client& client_;
  Result<void> known_ = Error(Errc::unavailable, "the volume catalog is being loaded");
  std::optional<kv::Condition> epoch_;
  Event open_;
  std::unique_ptr<Scope> scope_;
};

}  // namespace cairn::block
