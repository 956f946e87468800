// AuditRecorder: moves the process's audit entries into the data directory every second, and searches them there.
#pragma once

#include <optional>
#include <vector>

#include "admin/monitoring/audit_source.h"
#include "node/audit/audit_copier.h"
#include "node/audit/audit_files.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "reactor/offload.h"
#include "reactor/scope.h"

namespace cairn::node {

class AuditRecorder final : public NodeService, public admin::AuditSource {
 public:
  explicit AuditRecorder(const NodeContext& node);

  Task<Result<void>> start() override;
  Task<void> stop() override;
  Task<void> close() override;

  Task<Result<std::vector<log::AuditEntry>>> find(admin::AuditSearch search) override;

 private:
  Task<void> keep_storing();
  Task<Result<void>> store_and_copy();
  // On the file thread. `taken` gets the entries that are new.
  Result<void> store(std::vector<log::AuditEntry>& taken);

  const NodeContext& node_;
  bool is_behind_ = false;  // the last store() has failed
  // Only the file thread uses these two.
  const AuditFiles files_;
  std::vector<log::AuditEntry> unstored_;  // after an error
  // Its own: a data directory that hangs must not hold up the metadata stores.
  std::optional<OffloadPool> file_thread_;
  std::optional<AuditCopier> copier_;
  std::optional<Scope> scope_;
};

}  // namespace cairn::node
