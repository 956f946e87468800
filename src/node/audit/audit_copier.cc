#include "node/audit/audit_copier.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "control/cluster_map.h"
#include "reactor/backoff.h"

namespace cairn::node {
namespace {

constexpr Duration kAuditCopyTimeout = seconds(10);
constexpr Duration kAuditCopyPause = seconds(5);
constexpr Duration kLastAuditCopyTimeout = milliseconds(200);

}  // namespace

void AuditCopier::add(const std::vector<log::AuditEntry>& entries) {
  if (entries.empty() || scope_.token().cancelled() || !client_.map().is_cluster()) return;
  const control::NodeEntry* const own = client_.map().find_node(node_);
  if (own == nullptr) return;
  for (const log::AuditEntry& entry : entries) {
    if (waiting_.size() < admin::AuditCopies::kKept) waiting_.push_back({node_, own->name, entry});
  }
  if (scope_.running() == 0) scope_.spawn(&AuditCopier::copy_all, this);
}

Task<Result<void>> AuditCopier::copy_some(client::CallContext context) {
  const auto count = static_cast<std::ptrdiff_t>(std::min(waiting_.size(), admin::AuditCopies::kMaxBatch));
  std::vector<admin::AuditCopy> batch(waiting_.begin(), waiting_.begin() + count);
  CO_TRY(co_await copies_.store(std::move(batch), context));
  waiting_.erase(waiting_.begin(), waiting_.begin() + count);
  co_return Result<void>();
}

Task<void> AuditCopier::copy_all() {
  Loop& loop = scope_.loop();
  const auto attempt = [&] {
    return copy_some({.deadline = loop.now() + kAuditCopyTimeout, .cancel = scope_.token()});
  };
  while (!waiting_.empty() && !scope_.token().cancelled())
    (void)co_await retry(loop, {kAuditCopyPause}, Time::never(), scope_.token(), attempt, [](Errc) { return true; });
}

Task<void> AuditCopier::stop() {
  co_await scope_.close();
  const client::CallContext context{.deadline = scope_.loop().now() + kLastAuditCopyTimeout};
  if (!waiting_.empty()) (void)co_await copy_some(context);
}

}  // namespace cairn::node
