// AuditSource: the audit entries that this node has stored.
#pragma once

#include <cstdint>
#include <string>
#include <tuple>
#include <vector>

#include "base/audit_log.h"
#include "base/status.h"
#include "reactor/task.h"

namespace cairn::admin {

struct AuditSearch {
  uint64_t limit = 0;
  int64_t until_unix_ns = INT64_MAX;  // inclusive
  std::string contains{};

  auto fields(this auto& self) { return std::tie(self.limit, self.until_unix_ns, self.contains); }
};

class AuditSource {
 public:
  // The newest entries that match, newest first. It finds each change whose response has been sent.
  virtual Task<Result<std::vector<log::AuditEntry>>> find(AuditSearch search) = 0;

 protected:
  ~AuditSource() = default;
};

}  // namespace cairn::admin
