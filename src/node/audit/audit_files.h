// AuditFiles: a node's latest audit entries, as lines "UNIX_NS TEXT" in the files 0.log (newest), 1.log, ... of a
// directory. Its calls block, and must not overlap.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "admin/monitoring/audit_source.h"
#include "base/audit_log.h"
#include "base/status.h"

namespace cairn::node {

class AuditFiles {
 public:
  // Each file has at most 1 MiB.
  AuditFiles(std::string directory, size_t file_count) : directory_(std::move(directory)), file_count_(file_count) {}

  // Stores them durably. What could not be stored remains in `entries`.
  Result<void> append(std::vector<log::AuditEntry>& entries) const;
  // Newest first.
  Result<std::vector<log::AuditEntry>> find(const admin::AuditSearch& search) const;

 private:
  std::string path_of(size_t index) const;
  Result<void> make_room(size_t bytes) const;
  Result<void> append_lines(std::string lines) const;

  const std::string directory_;
  const size_t file_count_;
};

}  // namespace cairn::node
