// The part of Namespace that runs requests.
#include "file/leader/namespace.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "client/losses.h"
#include "file/leader/holes.h"
#include "file/leader/keys.h"
#include "file/leader/lost_mappings.h"
#include "file/leader/worker.h"
#include "file/operations/operations.h"
#include "kv/prefix_store.h"
#include "reactor/turn.h"

namespace cairn::file {
namespace {

// Each run loads at least one record. Only moving a directory reads many, one for each ancestor.
constexpr uint32_t kMaxRuns = 3 * kMaxDirectoryDepth;
constexpr size_t kMaxBatchesInMemory = 8;
// A refused request's Completion has this plus the status in place of an inode.
constexpr uint64_t kRefused = uint64_t{1} << 63;

// Whether the caller takes the refusal for the request's outcome, so that a delayed copy of the request must not
// succeed. A full store could not record it, and a clone sends its steps again.
bool is_final_refusal(const Request& request, Status status) {
  constexpr std::array kNotFinal = {Status::not_cached,      Status::try_again, Status::unavailable,
                                    Status::exports_changed, Status::in_grace,  Status::session_expired,
                                    Status::no_space,        Status::io_error,  Status::stale};
  return needs_id(request.operation) && !std::holds_alternative<op::InstallClone>(request.operation) &&
         std::ranges::find(kNotFinal, status) == kNotFinal.end();
}

Status repeat_refusal(const Request& request, Reply& reply, uint64_t recorded) {
  const auto status = static_cast<Status>(recorded - kRefused);
  // The lock that was in the way is not recorded, and may be gone.
  if (const auto* wanted = std::get_if<op::SetLock>(&request.operation); wanted != nullptr && status == Status::locked)
    reply.conflict = wanted->lock;
  return status;
}

Task<Result<std::optional<std::string>>> derive_lost_mappings(const RecordStore* store, Node file, CancelToken cancel) {
  constexpr size_t kRecordsPerScan = 1000;
  const auto scan = [store, cancel](std::string begin, std::string end) {
    return store->scan(std::move(begin), std::move(end), kRecordsPerScan, cancel);
  };
  CO_TRY(const bool lost, co_await has_lost_mappings(scan, file));
  co_return lost ? std::optional(seal_record(Job(), 0)) : std::nullopt;
}

// After an unnoticed rollback the counters repeat, while other groups may still have the chunks that they named. A copy
// keeps its source's family, and shares space on a rebuilt replica only if its version is higher, so that step is
// small.
void randomize_chunk_ids(Header& header, uint64_t incarnation) {
  header.chunk_family = incarnation >> 9;
  header.next_version = std::max(2U, header.next_version + static_cast<uint32_t>(incarnation >> 48));
}

}  // namespace

Namespace::Namespace(const Context& context, engine::GroupId group, Id128 id, const Namespace* failed)
    : context_(context),
      store_(context.host, group, id),
      loss_(store_.last_loss()),
      loss_mark_(client::counter_mark(loss_, *context.host.map().find_group(group))),
      state_{.header = {},
             .settings = {},
             .cache = RecordCache(context.cache_budget),
             .activity = Activity(context.loop),
             .leases = LeaseTable(context.loop, context.leases),
             .incarnation = context.loop.rng().next() | 1,
             .follows_loss = loss_ != 0},
      opening_(context.loop, 1),
      workers_{{{.work = Event(context.loop)}, {.work = Event(context.loop)}}} {
  if (failed == nullptr || failed->full_until_ <= context.loop.now()) return;
  full_until_ = failed->full_until_;
  inherited_header_ = failed->stored_header_;
  state_.activity = failed->state_.activity;
  inherited_expiries_ = failed->state_.leases.expiries();
}

Task<Result<void>> Namespace::open(CancelToken cancel) {
  CO_TRY(co_await opening_.take(1, cancel));
  const Turn turn(opening_);
  if (failure_) co_return *failure_;
  if (open_) co_return Result<void>{};
  if (const Result<void> loaded = co_await load_state(cancel); !loaded) {
    fail(loaded.error());
    co_return *failure_;
  }
  open_ = true;
  if (exists()) wake_workers();
  co_return Result<void>{};
}

Task<Result<void>> Namespace::load_state(CancelToken cancel) {
  CO_TRY(stored_header_, co_await store_.get(keys::kHeader, cancel));
  if (stored_header_ != inherited_header_) state_.activity = Activity(context_.loop);
  stores_loss_ = !stored_header_ && loss_ != 0;
  if (!stored_header_) co_return Result<void>{};
  CO_TRY(state_.header, unseal_record<Header>(*stored_header_));
  committed_ = state_.header.sequence;
  if (state_.header.destroyed) co_return Result<void>{};
  CO_TRY(const auto settings, co_await store_.get(keys::kSettings, cancel));
  CO_TRY(state_.settings, unseal_record<Settings>(settings.value_or("")));
  if (loss_ != 0) CO_TRY(co_await skip_lost_numbers(cancel));
  randomize_chunk_ids(state_.header, state_.incarnation);
  CO_TRY(co_await load_completions(completions_, cancel));
  CO_TRY(co_await load_completions(completed_writes_, cancel));
  co_return co_await load_lease_holders(cancel);
}

// Clients may hold handles of files and snapshots that the group has forgotten, and other groups have their chunks.
Task<Result<void>> Namespace::skip_lost_numbers(CancelToken cancel) {
  CO_TRY(const auto mark, co_await store_.get(keys::kLoss, cancel));
  const uint32_t strides = client::strides_between(mark, loss_mark_);
  if (strides == 0) co_return Result<void>{};
  Header& header = state_.header;
  header.next_number += uint64_t{strides} << 38;
  header.next_version = std::max(2U, header.next_version + (strides << 26));
  header.epoch += strides << 18;
  stores_loss_ = true;
  co_return Result<void>{};
}

// Their age counts from now, since nobody could send a request again while there was no leader.
Task<Result<void>> Namespace::load_completions(CompletionLog& log, CancelToken cancel) {
  const std::string end = keys::numbered(log.kind(), committed_ + 1);
  const Time now = context_.loop.now();
  for (std::string begin(1, log.kind());;) {
    CO_TRY(const auto page, co_await store_.scan(begin, end, 1000, cancel));
    for (const kv::KeyValue& item : page.items) {
      CO_TRY(const auto record, unseal_record<Completions>(item.value));
      const uint64_t batch = keys::number_at<8>(item.key, 1);
      for (const Completion& completion : record.list) log.add(batch, now, completion);
    }
    if (!page.more) co_return Result<void>{};
    begin = page.items.back().key + '\0';
  }
}

Task<Result<void>> Namespace::load(std::vector<Transaction::Miss> misses, CancelToken cancel) {
  for (Transaction::Miss& miss : misses) {
    const std::string cached_as = RecordCache::key_in(miss.snapshot, miss.key);
    const uint64_t evictions = state_.cache.evictions(cached_as);
    Result<std::optional<std::string>> value;
    if (miss.key.front() == keys::kLostMappings) {
      value = co_await derive_lost_mappings(&store_, {keys::number_at<8>(miss.key, 1), miss.snapshot}, cancel);
    } else if (miss.snapshot == 0) {
      value = co_await store_.get(miss.key, cancel);
    } else {
      CO_TRY(co_await confirm(base_batch_, cancel));  // The store must have all that the snapshot has.
      value = co_await store_.get_in(miss.snapshot, miss.key, cancel);
    }
    if (!value) co_return refusal(value.error(), cancel);
    if (evictions == state_.cache.evictions(cached_as)) state_.cache.add_loaded(cached_as, *value);
  }
  co_return Result<void>{};
}

Task<Result<Status>> Namespace::transact(Body body, CancelToken cancel, LeaseGrants* grants) {
  bool has_waited = false;
  state_.cache.trim(committed_);
  for (uint32_t runs = 0; runs < kMaxRuns; ++runs) {
    while (batches_.size() > kMaxBatchesInMemory && !failure_) CO_TRY(co_await confirm(committed_ + 1, cancel));
    if (failure_) co_return *failure_;
    state_.expire_leases();
    Transaction transaction(state_, context_.wall_clock.unix_ns(), context_.loop.now() < full_until_, store_.pool());
    Status status = body(transaction).status();
    if (status == Status::ok) status = transaction.preserve_for_snapshots().status();
    if (status == Status::ok) status = transaction.recall_for_changes().status();
    if (transaction.awaits_recall_) {
      if (!std::exchange(has_waited, true)) context_.recall_waits.add();
      CO_TRY(co_await await_returned_lease(cancel));
      runs = 0;
      continue;
    }
    if (status == Status::not_cached) {
      CO_TRY(co_await load(std::move(transaction.misses_), cancel));
      continue;
    }
    if (grants != nullptr) *grants = transaction.grant_leases(status == Status::ok);
    const bool records_refusal = transaction.completion_ && transaction.completion_->inode >= kRefused;
    if (records_refusal) {
      transaction.header = state_.header;
      transaction.writes_.clear();
      transaction.new_settings_.reset();
      transaction.growth_ = Transaction::Growth::none;
      transaction.deferred_ = false;
    }
    CO_TRY(co_await confirm(finish(transaction, status == Status::ok || records_refusal), cancel));
    co_return status;
  }
  co_return Error(Errc::busy, "the operation's records don't stay in the cache; try again");
}

FsResult<void> Namespace::run(Transaction& transaction, const Request& request, Reply& reply) {
  TRY(transaction.serve(request));
  transaction.is_unstable_write_ = request.stability == Stability::unstable && is_write(request.operation);
  if (request.id.is_zero()) return run_operation({transaction, request, reply});
  transaction.completes_write_ = is_write(request.operation);
  const CompletionLog& log = transaction.completes_write_ ? completed_writes_ : completions_;
  const CompletionLog::Known* punched = find_completed_punch(log, request);
  if (punched != nullptr) reply.offset = kMaxFileBytes;
  if (const CompletionLog::Known* known = punched != nullptr ? punched : log.find(request.id)) {
    transaction.await(known->batch);
    if (known->inode >= kRefused) return repeat_refusal(request, reply, known->inode);
    transaction.is_repeated_ = true;
    return repeat_operation({transaction, request, reply}, known->inode);
  }
  if (const FsResult<void> done = run_operation({transaction, request, reply}); !done) {
    if (exists() && !state_.header.destroyed && is_final_refusal(request, done.status()))
      transaction.completion_ = {.request = request.id, .inode = kRefused + std::to_underlying(done.status())};
    return done;
  }
  if (reply.chunk.step != ChunkPlan::Step::none) return {};  // A write has only begun.
  transaction.completion_ = {.request = request.id, .inode = reply.node.inode};
  return {};
}

// An unstable write is lost only with this incarnation, or with data of its chunk's group. Gateways hold nothing.
Durability Namespace::durability_of(const Request& request) {
  const uint64_t epoch = context_.client.map().epoch;
  if (std::exchange(pool_loss_epoch_, epoch) != epoch) pool_loss_ = client::last_loss(context_.client, store_.pool());
  return {.verifier = state_.incarnation + 2 * pool_loss_,  // odd, and so never 0
          .unstable = request.stability == Stability::unstable && state_.unstable_files.contains(request.node.inode)};
}

Task<Result<void>> Namespace::execute(const Request& request, Reply& reply, CancelToken cancel) {
  idle_checks_ = 0;
  // A mount sends a small file's xattr, data and times together, but they arrive one by one.
  if (request.claim.flushes && std::holds_alternative<op::SetXattr>(request.operation)) {
    awaits_flush_until_ = context_.loop.now() + microseconds(500);
    flush_ended_.reset();
  } else if (request.claim.flushes && std::holds_alternative<op::SetAttributes>(request.operation)) {
    flush_ended_.set();
  }
  // One pointer keeps the function from allocating.
  const auto arguments = std::tie(request, reply);
  const auto body = [this, &arguments](Transaction& transaction) {
    auto& [its_request, its_reply] = arguments;
    its_reply = {.node = its_request.node};
    return run(transaction, its_request, its_reply);
  };
  CO_TRY(reply.status, co_await transact(body, cancel, &reply.leases));
  if (request.stability != Stability::unreported) {
    const bool needs_commit = reply.durability.unstable;
    reply.durability = durability_of(request);
    reply.durability.unstable |= needs_commit;
  }
  if (!reply.ok()) {
    // What a failed operation had changed doesn't count.
    reply = {.status = reply.status, .conflict = reply.conflict, .leases = std::move(reply.leases)};
  } else if (reply.config) {
    const uint64_t quota = reply.config->quota_bytes == 0 ? UINT64_MAX : reply.config->quota_bytes;
    reply.usage.available_bytes = std::min(store_.available_bytes(), quota - std::min(quota, reply.usage.bytes));
  } else if (std::holds_alternative<op::ReadDirectory>(request.operation)) {
    co_return co_await list(request, reply, cancel);
  } else if (stopped_in_hole(request, reply)) {
    if (const Result<void> skipped = co_await skip_hole(store_, reply, cancel); !skipped)
      co_return refusal(skipped.error(), cancel);
  }
  co_return Result<void>{};
}

// The directory has been checked, so its earlier changes are in the store. Later ones may or may not be listed.
Task<Result<void>> Namespace::list(const Request& request, Reply& reply, CancelToken cancel) {
  const auto& wanted = std::get<op::ReadDirectory>(request.operation);
  if (request.node.inode != kSnapshotsInode) {
    const size_t most = std::clamp<size_t>(wanted.max_entries, 1, kMaxEntriesOfListing);
    const Result<bool> more = request.node.snapshot == 0
                                  ? co_await list_live(wanted.cookie, most, reply, cancel)
                                  : co_await store_.list(request.node, wanted.cookie, most, reply.entries, cancel);
    if (!more) co_return refusal(more.error(), cancel);
    reply.more_entries = *more;
  }
  const auto finish = [&](Transaction& on) -> FsResult<void> {
    TRY(on.serve(request));
    return finish_listing({on, request, reply});
  };
  CO_TRY(reply.status, co_await transact(finish, cancel, &reply.leases));
  co_return Result<void>{};
}

// A scan that has seen later changes is cached under a ctime that those have ended, so no later request finds it.
Task<Result<bool>> Namespace::list_live(uint64_t cookie, size_t max_entries, Reply& reply, CancelToken cancel) {
  constexpr uint64_t kUnstoredCookies = 2;  // of "." and ".."
  if (cookie <= kUnstoredCookies) cookie = 0;
  const ListingCache::Version version{reply.node.inode, reply.file.after->ctime};
  const ListingCache::Rest rest = listings_.read(version, cookie, max_entries, reply.entries);
  if (!rest.more || rest.max_entries == 0) co_return rest.more;
  const size_t cached = reply.entries.size();
  CO_TRY(const bool more, co_await store_.list(reply.node, rest.cookie, rest.max_entries, reply.entries, cancel));
  listings_.add(version, rest.cookie, std::span(reply.entries).subspan(cached), more);
  co_return more;
}

// A replica that can't read may have missed renewals, so its sessions must start over.
Error Namespace::refusal(const Error& error, CancelToken cancel) {
  if (error.code() != Errc::unavailable || cancel.cancelled()) return error;
  fail(error);
  return *failure_;
}

void Namespace::trim_if_idle() {
  // A large cache takes long to refill, and the budget bounds it.
  constexpr uint32_t kIdleChecksOfLargeCache = 30;
  if (idle_checks_++ < (state_.cache.bytes() > RecordCache::kOwnBytes ? kIdleChecksOfLargeCache : 1)) return;
  state_.cache.clear(committed_);
  listings_.clear();
}

void Namespace::wake_workers() {
  for (const WorkerRole role : {WorkerRole::urgent, WorkerRole::reclaim}) {
    WorkerState& worker = workers_[std::to_underlying(role)];
    worker.work.set();
    if (!std::exchange(worker.runs, true)) context_.background.spawn(&Worker::run, shared_from_this(), role);
  }
}

}  // namespace cairn::file
