#include "file/leader/worker.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/log_gate.h"
#include "client/client.h"
#include "file/leader/keys.h"
#include "file/monitored/sessions.h"
#include "file/operations/inodes.h"
#include "kv/prefix_store.h"
#include "reactor/deadline.h"

namespace cairn::file {
namespace {

constexpr Duration kWorkInterval = seconds(1);
constexpr Duration kMinPause = milliseconds(5);
// A pass makes ten scans, so it should find the chunks of many removed files.
constexpr Duration kMinReclaimPause = milliseconds(100);
constexpr size_t kRecordsOfStep = 128;
constexpr size_t kDeletesAtOnce = 16;
constexpr size_t kDeletesOfStep = 512;
// Work that is due later than this was scheduled by a clock that has since been set back.
constexpr Duration kLongestSchedule = seconds(3600);

// A gateway's write may still be on its way, and would bring the chunk back.
void delete_soon(Transaction& transaction, Id128 chunk) {
  transaction.put(keys::scheduled(keys::kGarbage, transaction.now + kDeleteDelay.ns, chunk), Job());
}

FsResult<void> erase_item(Transaction& transaction, const kv::KeyValue& item) {
  transaction.erase(item.key);
  return {};
}

FsResult<void> drop_cut_mapping(Transaction& transaction, const kv::KeyValue& item) {
  const Node node{keys::number_at<8>(item.key, 1)};
  TRY(auto inode, transaction.find<Inode>(keys::inode(node.inode)));
  const uint64_t index = keys::number_at<8>(item.key, 9);
  if (!inode || index < inode->cut) return {};
  File file{node, *std::move(inode)};
  TRY(drop_mapping(transaction, file, index));
  save(transaction, file);
  return {};
}

// Unless the gateway has installed it meanwhile.
FsResult<void> abandon_copy(Transaction& transaction, const kv::KeyValue& item) {
  TRY(const auto copy, transaction.find<Job>(item.key));
  if (copy) delete_soon(transaction, keys::trailing_id(item.key));
  return erase_item(transaction, item);
}

FsResult<void> sweep_replaced_value(Transaction& transaction, const kv::KeyValue& item) {
  const Result<uint32_t> written_in = epoch_of_record(item.value);
  if (!written_in) return transaction.unreadable(written_in.error());
  if (transaction.settings().has_snapshot_between(*written_in, keys::replaced_in(item.key))) return {};
  return erase_item(transaction, item);
}

FsResult<void> sweep_retained_chunk(Transaction& transaction, const kv::KeyValue& item) {
  const Result<Retained> retained = unseal_record<Retained>(item.value);
  if (!retained) return transaction.unreadable(retained.error());
  if (transaction.settings().has_snapshot_between(retained->born, retained->dropped)) return {};
  delete_soon(transaction, keys::trailing_id(item.key));
  return erase_item(transaction, item);
}

FsResult<void> purge_mapping(Transaction& transaction, const kv::KeyValue& item) {
  const Result<Mapping> mapping = unseal_record<Mapping>(item.value);
  if (!mapping) return transaction.unreadable(mapping.error());
  if (!mapping->is_inline()) delete_soon(transaction, mapping->chunk);
  return erase_item(transaction, item);
}

FsResult<void> purge_unless_header(Transaction& transaction, const kv::KeyValue& item) {
  if (item.key != keys::kHeader) transaction.erase(item.key);
  return {};
}

}  // namespace

Task<void> Worker::run(std::shared_ptr<Namespace> space, WorkerRole role) {
  Worker worker(*space, role);
  WorkerContext& context = worker.context_;
  Namespace::WorkerState& state = space->workers_[std::to_underlying(role)];
  Loop& loop = space->context_.loop;
  LogGate failures;
  while (co_await loop.sleep(role == WorkerRole::urgent ? kMinPause : kMinReclaimPause, context.cancel) &&
         !space->has_failed()) {
    context.has_jobs |= state.work.is_set();
    state.work.reset();
    const Result<void> done = co_await worker.pass();
    const bool has_deferred = role == WorkerRole::urgent && !space->batches_.empty();
    if (done && !context.has_jobs && !worker.has_activity_ && !state.work.is_set() && !has_deferred) break;
    if (!done && !space->has_failed() && done.code() != Errc::cancelled) {
      context.has_jobs = true;
      if (const auto left_out = failures.open(loop.now())) {
        LOG(warn, "file system {}: can't free space yet: {}{}", space->state_.settings.config.name,
            done.error().to_string(), *left_out);
      }
    }
    Deadline next(loop, loop.now() + kWorkInterval, context.cancel);
    (void)co_await state.work.wait(next.token());
  }
  state.runs = false;
}

Task<Result<void>> Worker::pass() {
  // This also stores deferred changes.
  CO_TRY(co_await context_.confirm());
  const bool has_jobs = std::exchange(context_.has_jobs, false);
  has_activity_ = false;
  if (context_.state.header.destroyed) {
    if (context_.role == WorkerRole::reclaim) CO_TRY(co_await purge());
  } else if (context_.role == WorkerRole::urgent) {
    CO_TRY(co_await expire_activity());
    if (has_jobs) CO_TRY(co_await finish_jobs());
    CO_TRY(co_await idle_sessions_.expire());
    has_activity_ = context_.state.activity.expire(context_.state.settings) || context_.state.leases.needs_upkeep();
  } else if (has_jobs) {
    // Under a snapshot a job needs space, which the other two free.
    Result<void> finished = co_await finish_jobs();
    if (!finished && finished.code() != Errc::no_space) co_return finished;
    CO_TRY(co_await sweep_history());
    Result<void> deleted = co_await delete_chunks();
    if (finished) {
      finished = co_await trimmer_.run();
    } else {
      context_.has_jobs = true;
    }
    co_return deleted ? finished : deleted;
  }
  co_return Result<void>{};
}

Task<Result<void>> Worker::expire_activity() {
  if (context_.state.leases.needs_upkeep()) CO_TRY(co_await space_.store_lease_holders(context_.cancel));
  if (!context_.state.settings.sessions.empty()) {
    CO_TRY(co_await context_.transact([](Transaction& transaction) {
      const auto has_expired = [&](const SessionRecord& session) {
        return !is_monitored(session.claimant) && transaction.activity().has_expired(session);
      };
      if (std::ranges::any_of(transaction.settings().sessions, has_expired))
        std::erase_if(transaction.edit_settings().sessions, has_expired);
      return FsResult<void>();
    }));
  }
  for (const Activity::Write& write : context_.state.activity.overdue_writes()) {
    CO_TRY(co_await context_.transact([&write](Transaction& transaction) -> FsResult<void> {
      // The bytes may have landed, and clients keep their pages for as long as the ctime stays.
      TRY(auto inode, transaction.find<Inode>(keys::inode(write.inode)));
      if (inode && !inode->dead) {
        File file{{write.inode}, *std::move(inode)};
        touch_ctime(transaction, file);
        save(transaction, file);
      }
      return freeze_chunk(transaction, write.inode, write.range.offset, write.chunk);
    }));
    context_.state.activity.end_write(write.inode, write.range);
  }
  for (const uint64_t number : context_.state.activity.take_idle_overwritten()) {
    CO_TRY(co_await context_.transact([number](Transaction& transaction) -> FsResult<void> {
      TRY(auto inode, transaction.find<Inode>(keys::inode(number)));
      if (!inode || inode->writer != transaction.incarnation()) return {};
      inode->writer = 0;
      save(transaction, {{number}, *std::move(inode)});
      transaction.defer();
      return {};
    }));
  }
  co_return Result<void>{};
}

Task<Result<void>> Worker::for_each(std::string begin, std::string end, Step step) {
  for (;;) {
    CO_TRY(const auto page, co_await context_.store.scan(begin, end, kRecordsOfStep, context_.cancel));
    // Each may put an inline mapping into the history, and a batch is limited.
    for (size_t next = 0, first = 0; first < page.items.size(); first = next) {
      for (size_t bytes = 0; next < page.items.size() && bytes < kMaxXattrBytesOfFile; ++next)
        bytes += page.items[next].value.size();
      CO_TRY(co_await context_.transact([&](Transaction& transaction) {
        FsResult<void> all;
        // It goes on after a miss, so that all records are loaded at once.
        for (size_t i = first; i < next && (all || all.status() == Status::not_cached); ++i) {
          if (const FsResult<void> one = step(transaction, page.items[i]); !one) all = one;
        }
        return all;
      }));
    }
    if (!page.more) co_return Result<void>{};
    begin = page.items.back().key + '\0';
    co_await context_.loop.yield();
  }
}

Task<Result<void>> Worker::for_each(char kind, Step step) {
  return for_each(std::string(1, kind), kv::prefix_end(std::string(1, kind)), step);
}

Task<Result<bool>> Worker::has_any(char kind) {
  const std::string begin(1, kind);
  CO_TRY(const auto page, co_await context_.store.scan(begin, kv::prefix_end(begin), 1, context_.cancel));
  co_return !page.items.empty();
}

Task<Result<void>> Worker::finish_jobs() {
  for (std::string begin = keys::job(0);;) {
    CO_TRY(const auto page,
           co_await context_.store.scan(begin, keys::job(UINT64_MAX), kRecordsOfStep, context_.cancel));
    for (const kv::KeyValue& item : page.items) CO_TRY(co_await finish_inode(keys::number_at<8>(item.key, 1)));
    if (!page.more) co_return Result<void>{};
    begin = page.items.back().key + '\0';
  }
}

Task<Result<void>> Worker::finish_inode(uint64_t number) {
  uint64_t cut = Inode::kNoCut;
  // Ends the cut that has been carried out, and finds the next one.
  const auto advance = [this, number, &cut](uint64_t done, Transaction& transaction) -> FsResult<void> {
    TRY(auto inode, transaction.find<Inode>(keys::inode(number)));
    cut = Inode::kNoCut;
    if (!inode) {
      transaction.erase(keys::job(number));
      return {};
    }
    if (inode->dead != (context_.role == WorkerRole::reclaim)) return {};
    File file{{number}, *std::move(inode)};
    if (done != Inode::kNoCut && file.inode.cut == done) {
      file.inode.chunks = std::exchange(file.inode.cut, Inode::kNoCut);
      save(transaction, file);
    }
    const bool unlinked = file.attributes().links == 0;
    if (unlinked && (file.inode.dead || !transaction.may_be_open(number))) {
      TRY(destroy(transaction, file));
      if (file.inode.cut == Inode::kNoCut) transaction.erase(keys::job(number));
    } else if (unlinked) {
      context_.has_jobs = true;
    } else if (file.inode.cut == Inode::kNoCut) {
      transaction.erase(keys::job(number));
    }
    if (file.inode.dead == (context_.role == WorkerRole::reclaim)) cut = file.inode.cut;
    return {};
  };
  for (;;) {
    const uint64_t done = cut;
    CO_TRY(co_await context_.transact([&](Transaction& transaction) { return advance(done, transaction); }));
    if (cut == Inode::kNoCut) co_return Result<void>{};
    CO_TRY(co_await for_each(keys::mapping(number, cut), keys::mapping(number, UINT64_MAX), &drop_cut_mapping));
  }
}

Task<Result<void>> Worker::sweep_history() {
  const uint64_t wanted = context_.state.header.sweeps_wanted;
  if (wanted == context_.state.header.sweeps_done) co_return Result<void>{};
  CO_TRY(co_await context_.confirm());
  CO_TRY(co_await for_each(keys::kRetained, &sweep_retained_chunk));
  CO_TRY(co_await for_each(keys::kHistory, &sweep_replaced_value));
  co_return co_await context_.transact([wanted](Transaction& transaction) {
    transaction.header.sweeps_done = wanted;
    return FsResult<void>();
  });
}

// A survivor only leaves the queue. The check for orphans deletes it once no file needs it.
Task<void> Worker::delete_chunk(Id128 chunk, Result<void>* result) {
  const Result<bool> survives = co_await survivors_.is_survivor(chunk);
  if (!survives) {
    *result = survives.error();
  } else if (!*survives) {
    *result = co_await context_.outages.delete_chunk(chunk, context_.cancel);
  }
}

// A delete that waits for a group without a quorum could take effect after its recovery, and destroy a survivor.
Task<void> Worker::probe_groups(const kv::ScanResult& queued) {
  std::vector<engine::GroupId> groups;
  for (const kv::KeyValue& item : queued.items) {
    const engine::GroupId group = context_.client.group_of_chunk(keys::trailing_id(item.key));
    if (!context_.outages.has(group)) groups.push_back(group);
  }
  co_await context_.outages.probe(std::move(groups), context_.cancel);
}

// A group that went back would map the chunks again. The wait may flush a store, so it takes a tenth of the time at
// most.
Task<void> Worker::await_copies() {
  Loop& loop = context_.loop;
  (void)co_await loop.sleep_until(space_.next_copy_wait_, context_.cancel);
  const Time began = loop.now();
  co_await context_.client.await_copies(context_.store.group(), began, context_.cancel);
  space_.next_copy_wait_ = loop.now() + std::min((loop.now() - began) * 10, kWorkInterval);
}

Task<Result<void>> Worker::delete_scheduled(std::string begin, std::string end) {
  for (Result<void> first_error;;) {
    CO_TRY(const auto page, co_await context_.store.scan(begin, end, kDeletesOfStep, context_.cancel));
    if (page.items.empty()) co_return first_error;
    CO_TRY(co_await survivors_.find_missing_chunks());
    co_await await_copies();
    co_await probe_groups(page);
    std::vector<Result<void>> deleted(page.items.size());
    Scope deletes(context_.loop);
    for (size_t i = 0; i < deleted.size();) {
      const size_t batch = std::min(kDeletesAtOnce, deleted.size() - i);
      // Clients that delete faster than the scheduler admits would fill the pool.
      if (!page.more)
        CO_TRY(co_await context_.client.await_turn(batch * client::Client::kDeleteBytes, context_.cancel));
      for (const size_t last = i + batch; i < last; ++i)
        deletes.spawn(&Worker::delete_chunk, this, keys::trailing_id(page.items[i].key), &deleted[i]);
      co_await deletes.join();
    }
    CO_TRY(co_await context_.transact([&](Transaction& transaction) {
      for (size_t i = 0; i < deleted.size(); ++i) {
        if (deleted[i]) transaction.erase(page.items[i].key);
        if (first_error) first_error = deleted[i];
      }
      return FsResult<void>();
    }));
    if (!page.more) co_return first_error;
    begin = page.items.back().key + '\0';
  }
}

// After a rollback that nobody has noticed, an absent replica may have the writes that installed these copies.
Task<Result<void>> Worker::abandon_copies(std::string begin, std::string end) {
  client::Client& client = context_.client;
  if (client.map().is_cluster()) {
    CO_TRY(const auto due, co_await context_.store.scan(begin, end, 1, context_.cancel));
    if (due.items.empty() ||
        !co_await client.await_copies(context_.store.group(), context_.loop.now(), context_.cancel))
      co_return Result<void>{};
  }
  co_return co_await for_each(std::move(begin), std::move(end), &abandon_copy);
}

Task<Result<void>> Worker::delete_chunks() {
  // A copy that looks abandoned may have been installed by the missing writes.
  if (!space_.context_.host.map().find_group(context_.store.group())->diverged.empty())
    co_return Error(Errc::condition_failed, "its group may lack writes that can still return; see cairn health");
  co_await context_.outages.probe_again(context_.cancel);
  const auto now = static_cast<uint64_t>(space_.context_.wall_clock.unix_ns());
  using Span = std::pair<uint64_t, uint64_t>;
  for (const auto& [from, until] : {Span(0, now + 1), Span(now + kLongestSchedule.ns, UINT64_MAX)}) {
    CO_TRY(co_await abandon_copies(keys::numbered(keys::kCopy, from), keys::numbered(keys::kCopy, until)));
    CO_TRY(co_await delete_scheduled(keys::numbered(keys::kGarbage, from), keys::numbered(keys::kGarbage, until)));
  }
  for (const char kind : {keys::kCopy, keys::kGarbage}) {
    CO_TRY(const bool left, co_await has_any(kind));
    context_.has_jobs |= left;
  }
  co_return Result<void>{};
}

Task<Result<void>> Worker::purge() {
  CO_TRY(co_await for_each(keys::kMapping, &purge_mapping));
  CO_TRY(co_await for_each(keys::kRetained, &sweep_retained_chunk));
  CO_TRY(co_await for_each(keys::kCopy, &abandon_copy));
  CO_TRY(co_await delete_chunks());
  if (context_.has_jobs) co_return Result<void>{};
  CO_TRY(co_await for_each("", "", &purge_unless_header));
  CO_TRY(co_await context_.transact([](Transaction& transaction) {
    transaction.erase(std::string(keys::kHeader));
    return FsResult<void>();
  }));
  space_.fail(Error(Errc::unavailable, "it has been removed"));
  co_return Result<void>{};
}

}  // namespace cairn::file
