#include "block/manager/catalog_committer.h"

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "block/direct/last_writer.h"
#include "block/layers/mapped_chunks.h"
#include "block/manager/waiting.h"
#include "client/outages.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

// No volume is paused yet, so a change can wait for slow disks.
constexpr Duration kSlowBarrierTimeout = seconds(20);

// A key that never is there. Each change checks it, and the barrier changes it: so the group begins the one when the
// other has ended, even if its caller has given up long ago.
constexpr const char* kTurnstile = "v";

// Volumes that would lose what is written before it is known that the edit was made: what they write to isn't theirs
// any more then.
std::set<Id128> would_lose_writes(const CatalogEdit& edit) {
  std::set<Id128> found;
  for (const auto& [key, record] : edit.change()) {
    const auto* before = get_if<VolumeRecord>(record.before);
    if (before == nullptr || !edit.pauses.contains(before->id)) continue;
    const VolumeRecord* after = edit.next().find(before->id);
    const auto chain = after == nullptr ? std::vector<LayerRecord>{} : edit.next().chain(after->layer);
    if (std::ranges::find(chain, before->layer, &LayerRecord::id) == chain.end()) found.insert(before->id);
  }
  return found;
}

// `catalog` contains the change. A RESERVE of SPC-2 is frequent, and ends with its session anyway.
bool fences_for_good(const ChangePlan& plan, const Catalog& catalog) {
  if (!plan.drains.empty()) return true;
  const auto found = catalog.reservations.find(plan.news.volume);
  return found != catalog.reservations.end() && plan.pauses.contains(found->first) && !found->second.state.is_spc2();
}

}  // namespace

Task<Result<Catalog>> CatalogCommitter::load(CallContext context) {
  if (!term_.known() || backup_.is_outdated()) CO_TRY(co_await backup_.restore(context));
  co_return co_await Catalog::load(client_, context);
}

Task<Result<void>> CatalogCommitter::adopt(Catalog stored) {
  const CatalogChange change = difference(catalog_, stored);
  // What goes by the old records must have ended, as with any other change.
  const auto volumes = stored.volumes_in(change);
  if (!volumes.empty()) CO_TRY(co_await hosts_.pause(volumes));
  catalog_ = std::move(stored);
  ReservationNews news = std::exchange(news_in_doubt_, {});
  if (!volumes.contains(news.volume)) news = {};
  co_await hosts_.publish(catalog_, change, std::move(news));
  co_return Result<void>{};
}

void CatalogCommitter::reset() {
  ASSERT(change_lock_.available() == 0);
  fencing_ = &lease_fencing_;
  catalog_ = {};
  settled_ = true;
  news_in_doubt_ = {};
}

void CatalogCommitter::check_for_loss() {
  ASSERT(change_lock_.available() == 0);
  if (backup_.is_outdated() && std::exchange(settled_, false))
    term_.scope().spawn(&CatalogCommitter::settle_later, this);
}

Task<Result<void>> CatalogCommitter::ensure_settled() {
  if (settled_) co_return Result<void>{};
  auto found = co_await settle();
  if (!found) co_return std::move(found).error().with_context("the outcome of an earlier change is unknown");
  co_return found;
}

Result<ChangePlan> CatalogCommitter::make_plan(const CatalogChanger::Editor& editor,
                                               std::map<uint64_t, uint32_t> used_layers) {
  ASSERT(change_lock_.available() == 0);
  CatalogEdit edit(catalog_, client_.epoch());
  edit.used_layers = std::move(used_layers);
  const Result<void> edited = editor(edit);
  ChangePlan plan;
  if (edited) {
    plan = {.pauses = edit.pauses,
            .drains = edit.drains,
            .frozen_in_doubt = would_lose_writes(edit),
            .if_empty = edit.if_empty,
            .news = edit.news,
            .receipt = edit.receipt};
  }
  plan.change = edit.take_back();
  if (!edited) return edited.error();
  return plan;
}

Task<Result<void>> CatalogCommitter::commit(ChangePlan plan, CallContext context) {
  ASSERT(change_lock_.available() == 0);
  ASSERT(settled_);
  const bool changes = !plan.change.empty();
  if (!plan.pauses.empty()) {
    // Nobody waits for what can't be stored anyway.
    CallContext before_pause = context;
    before_pause.deadline = std::min(context.deadline, loop_.now() + kSlowBarrierTimeout);
    if (changes) CO_TRY(co_await barrier(before_pause));
    if (auto paused = co_await quiesce(plan.pauses, &plan.change); !paused) {
      co_await hosts_.resume();
      co_return std::move(paused).error().with_context("the volume's in-flight requests did not complete");
    }
    context.deadline = std::min(context.deadline, loop_.now() + kCatalogStoreTimeout);
  }
  if (plan.if_empty) {
    if (auto empty = co_await check_empty(client_, *plan.if_empty, context); !empty) {
      co_await hosts_.resume();
      co_return empty;
    }
  }
  // Gateways may have been let go without having paused.
  if (!term_.known()) co_return term_.known();
  if (changes) CO_TRY(co_await store_plan(plan, context));
  catalog_.apply(plan.change);
  const bool fences_host = fences_for_good(plan, catalog_);
  co_await hosts_.publish(catalog_, plan.change, std::move(plan.news));
  if (changes && fences_host) co_await fencing_->secure_change();
  if (plan.drains.empty()) co_return Result<void>{};
  // Afterwards, so that a host with a stuck request loses its access all the same.
  co_return co_await drain(std::move(plan.drains));
}

Task<Result<void>> CatalogCommitter::store_plan(ChangePlan& plan, CallContext context) {
  kv::Batch batch = batch_of(plan.change);
  batch.conditions.push_back({.key = kTurnstile, .kind = kv::Condition::Kind::absent});
  forget_writers(plan.change, batch);
  if (plan.receipt) batch.mutations.push_back(*std::move(plan.receipt));
  for (kv::Mutation& record : plan.used_layers) batch.mutations.push_back(std::move(record));
  auto stored = co_await term_.store(std::move(batch), context);
  if (stored) co_return stored;
  const bool in_doubt = client::outcome_unknown(stored.code()) || stored.code() == Errc::condition_failed;
  if (in_doubt) news_in_doubt_ = std::move(plan.news);
  if (!in_doubt) {
    co_await hosts_.resume();
  } else if (auto settled = co_await settle(std::move(plan.frozen_in_doubt)); !settled) {
    if (!term_.token().cancelled()) {
      LOG(warn, "the outcome of a volume change is unknown; further changes are blocked until it is resolved: {}",
          settled.error().to_string());
    }
    if (std::exchange(settled_, false)) term_.scope().spawn(&CatalogCommitter::settle_later, this);
  }
  if (stored.code() == Errc::condition_failed) {
    co_return Error(Errc::busy, "the volume catalog was changed concurrently: try again");
  }
  co_return stored;
}

Task<Result<void>> CatalogCommitter::quiesce(std::set<Id128> volumes, const CatalogChange* change) {
  CO_TRY(co_await hosts_.pause(volumes));
  if (!term_.known()) co_return Result<void>{};
  std::set<control::PoolId> pools;
  for (const Id128& id : volumes) {
    const VolumeRecord* volume = catalog_.find(id);
    if (volume == nullptr) continue;
    // A stuck group must not keep anybody from removing the volume.
    if (change != nullptr && change->contains(volume->key()) && !change->at(volume->key()).after) continue;
    pools.insert(volume->layer.pool());
  }
  for (const control::PoolId pool : pools) {
    const Result<void> done = co_await fencing_->await_late_writes(pool);
    if (!done) co_return Error(Errc::unavailable, done.error().message());
  }
  co_return Result<void>{};
}

Task<Result<void>> CatalogCommitter::drain(std::set<Id128> volumes) {
  const bool drained = co_await quiesce(std::move(volumes), nullptr) && term_.known();
  co_await hosts_.resume();
  if (drained) co_return Result<void>{};
  co_return Error(Errc::timed_out,
                  "the access is revoked, but earlier writes are still in flight; see cairn health before another host "
                  "takes over the volume");
}

Task<Result<void>> CatalogCommitter::barrier(CallContext context) {
  // Removing what isn't there changes nothing, but has its place in the group's log: behind all that was begun before,
  // and only if the log goes on. That the catalog can be read proves neither.
  kv::Batch nothing{.conditions = {}, .mutations = {{kTurnstile, std::nullopt}}};
  auto stored = co_await term_.store(std::move(nothing), context);
  if (stored.code() != Errc::condition_failed) co_return stored;
  term_.resign();
  co_return term_.known();
}

Task<Result<void>> CatalogCommitter::settle(std::set<Id128> frozen) {
  ASSERT(change_lock_.available() == 0);
  auto found = co_await reload();
  if (!found) co_await fencing_->on_unresolved(std::move(frozen));
  co_return found;
}

Task<void> CatalogCommitter::settle_later() {
  if (settled_ || !co_await loop_.sleep(kCatalogRetryInterval, term_.token())) co_return;
  (void)co_await retry(
      loop_, {kCatalogRetryInterval}, Time::never(), term_.token(), [this] { return lock_and_settle(); },
      [this](Errc) { return !settled_; });
}

Task<Result<void>> CatalogCommitter::lock_and_settle() {
  CO_TRY(co_await change_lock_.take(1, term_.token()));
  const Turn turn(change_lock_);
  if (!settled_ && co_await settle()) LOG(info, "volumes can be changed again");
  co_return settled_ ? Result<void>{} : Error(Errc::unavailable);
}

Task<Result<void>> CatalogCommitter::reload() {
  const CallContext context{.deadline = loop_.now() + kCatalogStoreTimeout, .cancel = term_.token()};
  CO_TRY(co_await barrier(context));
  CO_TRY(Catalog stored, co_await load(context));
  CO_TRY(co_await adopt(std::move(stored)));
  settled_ = true;
  co_return Result<void>{};
}

}  // namespace cairn::block
