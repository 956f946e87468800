#include "node/audit/audit_recorder.h"

#include "base/log.h"

namespace cairn::node {
namespace {

constexpr size_t kAuditFileCount = 32;
constexpr Duration kAuditStoreInterval = seconds(1);

}  // namespace

AuditRecorder::AuditRecorder(const NodeContext& node)
    : node_(node), files_(node.directory.path() + "/audit", kAuditFileCount) {}

Task<Result<void>> AuditRecorder::start() {
  file_thread_.emplace("cairn-audit", 1);
  copier_.emplace(node_.home(), node_.storage().client(), node_.id());
  scope_.emplace(node_.home());
  scope_->spawn(&AuditRecorder::keep_storing, this);
  co_return Result<void>();
}

Task<void> AuditRecorder::stop() {
  if (!scope_) co_return;
  (void)co_await store_and_copy();
  co_await copier_->stop();
}

Task<void> AuditRecorder::close() {
  if (!scope_) co_return;
  co_await scope_->close();
  scope_.reset();
  (void)co_await store_and_copy();
}

Task<void> AuditRecorder::keep_storing() {
  while (co_await node_.home().sleep(kAuditStoreInterval, scope_->token())) {
    if (is_behind_ || log::has_audit_entries()) is_behind_ = !co_await store_and_copy();
  }
}

Task<Result<void>> AuditRecorder::store_and_copy() {
  std::vector<log::AuditEntry> taken;
  Result<void> stored = co_await offload(*file_thread_, node_.home(), [&] { return store(taken); });
  copier_->add(taken);
  co_return stored;
}

Result<void> AuditRecorder::store(std::vector<log::AuditEntry>& taken) {
  // While this fails, new entries wait in the log's queue, which is bounded.
  TRY(files_.append(unstored_));
  taken = log::take_audit_entries();
  unstored_ = taken;
  Result<void> stored = files_.append(unstored_);
  if (!stored) LOG(warn, "audit entries wait in memory: {}", stored.error().message());
  return stored;
}

Task<Result<std::vector<log::AuditEntry>>> AuditRecorder::find(admin::AuditSearch search) {
  if (!scope_) co_return Error(Errc::unavailable, "the node is starting or stopping");
  const Result<void> stored = co_await store_and_copy();
  is_behind_ = !stored;
  // A list without the latest entries would pass for complete.
  if (!stored) co_return Error(Errc::io_error, stored.error().message());
  co_return co_await offload(*file_thread_, node_.home(), [&] { return files_.find(search); });
}

}  // namespace cairn::node
