#include "backup/files/destination.h"

namespace cairn::backup::files {

Task<Result<void>> adopt_revision(FileAccess& access, RestoreCheckpoint& checkpoint) {
  CO_TRY(const file::Config config, co_await access.describe());
  CO_TRY(co_await checkpoint.store());
  access.require_revision(config.exports_revision);
  co_return Result<void>();
}

Task<Result<void>> fence_earlier_attempts(FileAccess& access, RestoreCheckpoint& checkpoint) {
  for (;;) {
    CO_TRY(co_await adopt_revision(access, checkpoint));
    Result<void> fenced = co_await access.apply({}, file::op::Fence());
    if (fenced) access.require_revision(access.revision() + 1);
    if (!access.take_fenced()) co_return fenced;
  }
}

Result<void> require_no_loss(const FileAccess& access, const RestorePosition& position) {
  if (access.last_loss() == position.last_loss) return {};
  return Error(Errc::unavailable, "the pool has lost data during the restore, which must start over");
}

}  // namespace cairn::backup::files
