// AuditCopier: copies this node's audit entries into the system group. They wait in memory while that is unavailable.
#pragma once

#include <deque>
#include <vector>

#include "admin/monitoring/audit_copies.h"
#include "reactor/scope.h"

namespace cairn::node {

class AuditCopier {
 public:
  AuditCopier(Loop& loop, client::Client& client, Id128 node)
      : client_(client), node_(node), copies_(client), scope_(loop) {}

  void add(const std::vector<log::AuditEntry>& entries);
  // Makes one last, brief attempt. Later entries are not copied.
  Task<void> stop();

 private:
  Task<void> copy_all();
  Task<Result<void>> copy_some(client::CallContext context);

  client::Client& client_;
  const Id128 node_;
  admin::AuditCopies copies_;
  std::deque<admin::AuditCopy> waiting_;
  Scope scope_;
};

}  // namespace cairn::node
