#include "object/replication/pull/pull_watch.h"

#include <optional>
#include <utility>

#include "object/keys.h"
#include "object/replication/job_steps.h"
#include "remote/registry.h"

namespace cairn::object {
namespace {

struct WatchedPull {
  ReplicationContext& context;
  Id128 bucket;
  std::string stored;
  std::string remote;
  std::optional<remote::Settings> settings{};
  Scope scope{context.core.loop};

  Task<std::optional<remote::Settings>> read_settings(client::CallContext call) const {
    const Result<remote::Remote> found = co_await context.remotes.get(remote, call);
    co_return found ? std::optional(found->settings) : std::nullopt;
  }

  Task<void> watch() {
    Core& core = context.core;
    while (co_await core.loop.sleep(context.options.poll, scope.token())) {
      const client::CallContext call = core.call({.cancel = scope.token()});
      const auto job =
          co_await core.client.kv_get(core.client.group_of_key(bucket), keys::space_prefix(keys::kPulls, bucket), call);
      const std::optional<remote::Settings> current = co_await read_settings(call);
      if ((job && *job != stored) || (current && current != settings)) scope.cancel();
    }
  }
};

}  // namespace

Task<Result<bool>> watched_pull_step(ReplicationContext* context, Id128 bucket, std::string stored,
                                     ReplicationJob* job) {
  WatchedPull pull{*context, bucket, std::move(stored), job->progress.remote};
  pull.settings = co_await pull.read_settings(context->core.background_call());
  const CancelToken shutdown = context->call().cancel;
  if (shutdown.cancelled()) co_return false;
  const CancelCallback on_shutdown(shutdown, [](void* scope) { static_cast<Scope*>(scope)->cancel(); }, &pull.scope);
  pull.scope.spawn(&WatchedPull::watch, &pull);
  const Result<void> stepped = co_await pull_step(context, {.cancel = pull.scope.token(), .bucket = bucket}, job);
  const bool interrupted = pull.scope.token().cancelled();
  co_await pull.scope.close();
  if (interrupted) co_return false;
  CO_TRY(stepped);
  co_return true;
}

}  // namespace cairn::object
