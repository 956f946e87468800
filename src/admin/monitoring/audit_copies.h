// AuditCopies: the cluster's latest audit entries in the system group, where they outlast their node.
//
// Only a cluster keeps them: a single node's copies would be lost with it.
//
// An entry's key is its time and its node, so storing it again changes nothing, and any node can erase the oldest.
#pragma once

#include <cstddef>
#include <string>
#include <tuple>
#include <vector>

#include "admin/monitoring/audit_source.h"
#include "base/id.h"
#include "client/client.h"

namespace cairn::admin {

struct AuditCopy {
  Id128 node{};
  std::string node_name{};
  log::AuditEntry entry{};

  auto fields(this auto& self) { return std::tie(self.node, self.node_name, self.entry); }
};

class AuditCopies {
 public:
  static constexpr size_t kKept = 10'000;
  static constexpr size_t kMaxBatch = 100;

  explicit AuditCopies(client::Client& client, size_t kept = kKept) : client_(client), kept_(kept) {}

  // At most kMaxBatch, and one call at a time. Can be repeated after an error.
  Task<Result<void>> store(std::vector<AuditCopy> copies, client::CallContext context);
  // Newest first.
  Task<Result<std::vector<AuditCopy>>> find(AuditSearch search, client::CallContext context);

 private:
  Task<Result<void>> trim(client::CallContext context);

  client::Client& client_;
  const size_t kept_;
  size_t until_trim_ = 0;  // entries
};

}  // namespace cairn::admin
