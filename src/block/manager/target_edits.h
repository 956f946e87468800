// TargetEdits: an administrator's changes to targets and host access lists. volume_manager.h describes the calls.
//
// Invariants:
// - A change that may revoke a host's access drains the affected volumes before it succeeds.
// - An exclusively attached volume is on no other target.
#pragma once

#include <string>

#include "block/catalog/catalog_change.h"
#include "block/manager/number_guard.h"
#include "block/manager/requests.h"

namespace cairn::block {

class TargetEdits {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  TargetEdits(Loop& loop, CatalogChanger& changes, NumberGuard& numbers)
      : loop_(loop), changes_(changes), numbers_(numbers) {}

  Task<Result<void>> create_target(std::string name, TargetSettings settings, CallContext context);
  Task<Result<void>> restore_target(TargetRecord saved, CallContext context);
  Task<Result<void>> update_target(std::string name, Revise<TargetSettings> revise, CallContext context);
  Task<Result<void>> remove_target(std::string name, CallContext context);
  Task<Result<void>> attach(std::string target, std::string volume, Attachment how, CallContext context);
  Task<Result<void>> detach(std::string target, std::string volume, CallContext context);
  Task<Result<void>> admit_host(std::string target, std::string name, Revise<HostEntry> revise, CallContext context);
  Task<Result<void>> expel_host(std::string target, std::string host, CallContext context);

 private:
  Loop& loop_;
  CatalogChanger& changes_;
  NumberGuard& numbers_;
};

}  // namespace cairn::block
