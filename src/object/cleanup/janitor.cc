#include "object/janitor.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

constexpr Duration kLeadershipCheck = seconds(2);
// Again and again, because a removed node that still runs may open another session.
constexpr Duration kRemovedSweepInterval = seconds(60);

// A diverged replica may have the only record of an object whose chunks seem unused.
bool has_diverged_group(const control::ClusterMap& map) {
  return std::ranges::any_of(map.groups, [](const control::GroupEntry& group) { return !group.diverged.empty(); });
}

}  // namespace

Janitor::Janitor(Context context, Options options)
    : metrics_(context.registry),
      options_(std::move(options)),
      scope_(context.loop),
      base_{.loop = context.loop,
            .client = context.client,
            .wall = context.wall,
            .background = scope_,
            .stripes = context.stripes},
      turns_(context.loop, options_.deletes_at_a_time) {}

void Janitor::start() {
  scope_.spawn(&Janitor::follow_leadership, this);
  if (options_.signs_of_loss) scope_.spawn(&LossWatch::run, &losses_);
  if (options_.sweeps) scope_.spawn(&Janitor::sweep, this);
}

// Polls, because asking the client costs no message.
Task<void> Janitor::follow_leadership() {
  client::Client& client = base_.client;
  do {
    for (const engine::GroupId group : led_groups(client, options_.local_groups)) {
      if (reaping_.insert(group).second) scope_.spawn(&Janitor::reap, this, group);
    }
    if (!options_.removed_nodes.empty() && base_.loop.now() >= next_removed_sweep_ &&
        client.is_near(client.system_group()) && !has_diverged_group(client.map())) {
      next_removed_sweep_ = Time::never();
      scope_.spawn(&Janitor::sweep_removed_nodes, this);
    }
  } while (co_await base_.loop.sleep_until(base_.next_tick(kLeadershipCheck), scope_.token()));
}

Task<void> Janitor::reap(engine::GroupId group) {
  Reaper reaper(base_, metrics_, turns_, outages_, group, options_.key_version);
  co_await reaper.run();
  reaping_.erase(group);
}

Task<void> Janitor::sweep_removed_nodes() {
  removed_sweep_.set_gate(sweep_gate_);
  const Result<void> done = co_await removed_sweep_.run_for_removed(options_.removed_nodes, {.cancel = scope_.token()});
  if (!done && !scope_.token().cancelled()) {
    LOG(warn, "can't clean up the unfinished uploads of removed nodes; retrying in a minute: {}",
        done.error().to_string());
  }
  next_removed_sweep_ = base_.loop.now() + kRemovedSweepInterval;
}

Task<void> Janitor::sweep() {
  Sweep sweep(base_, metrics_);
  sweep.set_gate(sweep_gate_);
  for (Backoff backoff(base_.loop, {seconds(1), seconds(60)}, Time::never(), scope_.token());;) {
    const Result<void> done =
        co_await sweep.run(options_.identity, {.deadline = Time::never(), .cancel = scope_.token()});
    if (done) break;
    if (scope_.token().cancelled()) co_return;
    // The gate is busy after any restart, until the node has caught up.
    if (done.code() == Errc::busy) {
      LOG(info, "the cleanup of data left by earlier runs waits: {}", done.error().message());
    } else {
      LOG(warn, "can't clean up the data left by earlier runs; retrying within a minute: {}", done.error().to_string());
    }
    if (!co_await backoff.wait()) co_return;
    // The gate may stay closed for months, and each run writes to all groups and lists chunks before it gets there.
    while (done.code() == Errc::condition_failed && sweep_gate_) {
      const Result<void> gate = co_await sweep_gate_();
      if (gate.code() != Errc::condition_failed) break;
      if (!co_await backoff.wait()) co_return;
    }
  }
  swept_ = true;
}

Task<void> Janitor::close() { co_await scope_.close(); }

Task<Result<OrphanReport>> Janitor::check_orphans(CallContext context) {
  Sweep sweep(base_, metrics_);
  co_return co_await sweep.check(options_.identity, options_.removed_nodes, base_.call(context));
}

Task<Result<OrphanReport>> Janitor::delete_orphans(CallContext context) {
  CO_TRY(OrphanReport report, co_await check_orphans(context));
  Sweep sweep(base_, metrics_);
  CO_TRY(co_await sweep.delete_orphans(report, {.cancel = context.cancel}));
  co_return report;
}

Task<Result<LostReport>> Janitor::find_lost(CallContext context) {
  LostObjects lost(base_, base_.call(context));
  CO_TRY(LostReport report, co_await lost.find());
  if (report.lost > 0 && !report.has_unavailable) losses_.request_search();
  co_return report;
}

Task<Result<void>> Janitor::salvage(engine::Shard* shard, SalvageCounts* counts, CancelToken cancel,
                                    std::optional<engine::GroupId> position) {
  const Result<void> done = co_await salvage_fragments(base_, shard, counts, cancel, position);
  if (counts->restored > 0) losses_.request_search();
  co_return done;
}

}  // namespace cairn::object
