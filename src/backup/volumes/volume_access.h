// VolumeAccess: how one call of the volume driver reaches the block layer. It retries through elections and overload.
#pragma once

#include <memory>
#include <type_traits>

#include "backup/volumes/volume_backup.h"
#include "block/volume.h"
#include "reactor/backoff.h"

namespace cairn::backup {

struct VolumeAccess : VolumeServices {
  Environment environment;
  CancelToken cancel;

  client::CallContext context() const;
  // Repeats `call(context)`, which is idempotent, until Tuning::retry_timeout or the end of the manager's term.
  template <typename Call>
  std::invoke_result_t<Call, client::CallContext> retry(Call call) const {
    const Time until = environment.loop.now() + environment.tuning.retry_timeout;
    for (Backoff backoff(environment.loop, {milliseconds(250)}, until, cancel);;) {
      CO_TRY(check_running());
      auto result = co_await call(context());
      if (result || !may_pass(result.code())) co_return result;
      // The next round reports a cancellation.
      if (!co_await backoff.wait() && !cancel.cancelled()) co_return result;
    }
  }
  // In a cluster, this node's gateway may learn of a new volume later than its manager.
  Task<Result<std::shared_ptr<block::Volume>>> open(Id128 volume) const;

 private:
  Result<void> check_running() const;
  static bool may_pass(Errc code);
};

}  // namespace cairn::backup
