// Base and Core: what the parts of one reactor's object layer work with, and the few things they all do.
#pragma once

#include <functional>
#include <string>

#include "base/id.h"
#include "base/time.h"
#include "client/client.h"
#include "control/cluster_map.h"
#include "object/index/index_range.h"
#include "object/object_store.h"
#include "object/store/metrics.h"
#include "reactor/loop.h"
#include "reactor/scope.h"

namespace cairn::erasure {
class Stripes;
}

namespace cairn::object {

// Who writes: the owner stays the same over restarts (the node's id), the life is new in each.
struct Identity {
  Id128 owner;
  Id128 life;
};

struct Base {
  Loop& loop;
  client::Client& client;
  const WallClock& wall;
  // Work that outlives the call that started it. Cancelled and joined by its owner.
  Scope& background;
  // The groups that a sweep or a check leaves out. Null: none.
  std::function<bool(engine::GroupId)> skipped{};
  // Null: the map has no coded pools.
  erasure::Stripes* stripes = nullptr;

  bool skips(engine::GroupId group) const { return skipped && skipped(group); }
  // Also those that have none.
  bool skips_keys(engine::GroupId group) const { return skips(group) || client.map().is_coded(group); }

  client::CallContext call(const CallContext& context) const {
    return {.deadline = context.deadline,
            .cancel = context.cancel,
            .trace = context.trace,
            .background = context.background};
  }
  // For background work: nobody waits, so a single call may take its time, but not forever.
  client::CallContext background_call() const {
    return {.deadline = loop.now() + seconds(60), .cancel = background.token(), .background = true};
  }
  // Between the steps of a long job. Errors: the token's reason.
  Task<Result<void>> yield(CancelToken cancel) const {
    co_await loop.yield();
    if (cancel.cancelled()) co_return Error(cancel.reason());
    co_return Result<void>{};
  }
  // The epoch with which any group last lost data; 0 if none has.
  uint64_t latest_loss() const;
  // The next multiple of `period`. Periodic work that sleeps until then wakes an idle reactor once for all of it.
  Time next_tick(Duration period) const { return Time{(loop.now().ns / period.ns + 1) * period.ns}; }
};

struct Core : Base {
  mem::Pool& pool;
  Metrics& metrics;
  Identity identity;
  IndexLimits index_limits{};

  // A short random pause, longer with each attempt, so that those who collided don't collide again.
  Task<Result<void>> pause(uint32_t attempt, CancelToken cancel) const;
  // After a change of something that gateways cache: see kCacheLease.
  Task<void> settle() const { (void)co_await loop.sleep(kSettleTime); }
};

// Commits that collide are tried again this often, then Errc::busy.
inline constexpr uint32_t kMaxAttempts = 200;

}  // namespace cairn::object
