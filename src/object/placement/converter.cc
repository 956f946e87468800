#include "object/placement/converter.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/printable.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/index/ranges.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

// As the BucketWorker's, so that an idle reactor wakes once for both.
constexpr Duration kConversionPoll = seconds(4);
constexpr size_t kConvertedPerPage = 64;
// So that progress is stored and shown also among large objects.
constexpr uint64_t kConvertedBytesPerPage = uint64_t{256} << 20;
constexpr size_t kMovesAtOnce = 2;

// Trying again would not help.
bool is_settled(const Result<uint64_t>& moved) {
  return moved || moved.code() == Errc::corrupt || moved.code() == Errc::not_found;
}

}  // namespace

Converter::Converter(Core& core, ObjectStore& store, Buckets& buckets, DataMover& mover, LocalGroups local_groups,
                     std::function<bool()> may_lack_writes)
    : core_(core),
      store_(store),
      buckets_(buckets),
      mover_(mover),
      local_groups_(std::move(local_groups)),
      may_lack_writes_(std::move(may_lack_writes)) {
  core_.background.spawn(&Converter::run, this);
}

Task<void> Converter::run() {
  std::map<engine::GroupId, Errc> last_errors;
  while (co_await core_.loop.sleep_until(core_.next_tick(kConversionPoll), context().cancel)) {
    if (core_.client.map().pools.size() <= 1) continue;
    std::vector<engine::GroupId> busy = led_groups(core_.client, local_groups_);
    for (Time poll_at = core_.next_tick(kConversionPoll); !busy.empty() && !context().cancel.cancelled();) {
      for (const engine::GroupId group : std::exchange(busy, {})) {
        if (!core_.client.is_near(group)) continue;
        const Result<bool> more = co_await work_in(group);
        if (more.value_or(false)) busy.push_back(group);
        // Others report a failed device and a missing quorum.
        const bool is_known = std::exchange(last_errors[group], more.code()) == more.code() ||
                              more.code() == Errc::device_fenced || more.code() == Errc::unavailable;
        if (!more && !is_known && !context().cancel.cancelled())
          LOG(warn, "group {}: can't move objects to their pool: {}", group.value, more.error().to_string());
      }
      if (busy.empty() || core_.loop.now() < poll_at) continue;
      poll_at = core_.next_tick(kConversionPoll);
      busy = led_groups(core_.client, local_groups_);
    }
  }
}

Task<Result<bool>> Converter::work_in(engine::GroupId group) {
  bool more = false;
  Result<void> first_error;
  for (client::KeyPager pages(core_.client, group, keys::starting_with(keys::kBucketConversions)); pages.more();) {
    CO_TRY(auto items, co_await pages.next(core_.background_call()));
    for (kv::KeyValue& item : items) {
      const Result<bool> got_on = co_await convert_bucket(group, std::move(item));
      more |= got_on.value_or(false);
      if (!got_on && first_error) first_error = got_on.error();
    }
  }
  const Result<bool> got_on = co_await convert_versions(group);
  if (more || got_on.value_or(false)) co_return true;
  CO_TRY(first_error);
  co_return got_on;
}

Task<Result<bool>> Converter::convert_versions(engine::GroupId group) {
  kv::ScanOptions options{.begin = std::max(cursors_[group], std::string(keys::kVersionConversions)),
                          .end = kv::prefix_end(keys::kVersionConversions),
                          .max_items = kConvertedPerPage};
  client::KeyPager pages(core_.client, group, std::move(options));
  CO_TRY(const auto items, co_await pages.next(core_.background_call()));
  cursors_[group] = pages.more() ? pages.rest().begin : "";
  std::vector<Job> jobs;
  for (const kv::KeyValue& item : items) {
    CO_TRY(ConversionRecord record, ConversionRecord::decode(item.value));
    jobs.push_back(
        {.bucket = record.bucket, .name = std::move(record.name), .version = {std::move(record.key), record.version}});
  }
  co_await run_jobs(&jobs, false);
  Commit done;
  for (size_t i = 0; i < jobs.size(); ++i) {
    if (is_settled(jobs[i].moved)) done.erase(items[i].key);
  }
  if (done.empty()) co_return jobs.empty() ? Result<bool>(false) : jobs.front().moved.error();
  CO_TRY(co_await done.run(core_.client, group, mem::Purpose::internal, core_.background_call().deadline));
  co_return true;
}

Task<Result<bool>> Converter::convert_bucket(engine::GroupId group, kv::KeyValue stored) {
  CO_TRY(ConversionRecord record, ConversionRecord::decode(stored.value));
  if (record.progress.finished) co_return false;
  const Result<void> converted = co_await convert_page(&record);
  if (context().cancel.cancelled()) co_return false;
  ConversionProgress& progress = record.progress;
  progress.obstacle = converted ? "" : converted.error().to_string();
  if (std::string bytes = record.encode(); bytes != stored.value) {
    Commit commit;
    commit.require_unchanged(Guard::record, stored.key, std::move(stored.value));
    commit.put(std::move(stored.key), std::move(bytes));
    CO_TRY(const auto blocked,
           co_await commit.run(core_.client, group, mem::Purpose::internal, core_.background_call().deadline));
    if (!blocked && progress.finished)
      LOG(info, "bucket {}: converted; moved {} versions, and {} can't be read", record.name, progress.moved,
          progress.unreadable);
  }
  CO_TRY(converted);
  co_return !progress.finished;
}

Task<Result<void>> Converter::announce_pool(const ConversionRecord* record) {
  Buckets::Ref ref;
  CO_TRY(co_await buckets_.refresh(record->name, ref, context(record->bucket)));
  CO_TRY(co_await buckets_.publish(ref, context()));
  for (Id128 id = ref.range().next; !id.is_zero();) {
    CO_TRY(id, co_await raise_revision(core_, ref.id, id, ref.state->record.revision, context()));
  }
  co_return Result<void>();
}

Task<Result<void>> Converter::convert_page(ConversionRecord* record) {
  ListQuery query{.start_after = record->key, .max_keys = kConvertedPerPage};
  if (record->key.empty()) {
    CO_TRY(co_await announce_pool(record));
  } else {
    query.after_version = record->version;
  }
  CO_TRY(ListResult page, co_await store_.list_versions(record->name, query, context(record->bucket)));
  // Only a listing knows how to continue behind a null version, so a shorter page is listed anew.
  uint64_t bytes = 0;
  const auto beyond = std::ranges::find_if(page.objects, [&](const ObjectInfo& version) {
    return std::exchange(bytes, bytes + version.size) >= kConvertedBytesPerPage;
  });
  if (beyond != page.objects.end()) {
    query.max_keys = static_cast<size_t>(beyond - page.objects.begin());
    CO_TRY(page, co_await store_.list_versions(record->name, query, context(record->bucket)));
  }
  std::vector<Job> jobs;
  uint64_t versions = 0;
  for (const ObjectInfo& version : page.objects) {
    versions += version.delete_marker ? 0 : 1;
    if (version.size > 0)
      jobs.push_back({.bucket = record->bucket, .name = record->name, .version = {version.key, version.version}});
  }
  co_await run_jobs(&jobs, true);
  ConversionProgress& progress = record->progress;
  for (const Job& job : jobs) {
    progress.moved += job.moved.value_or(0) > 0 ? 1 : 0;
    progress.moved_bytes += job.moved.value_or(0);
  }
  // The page is repeated, and what has been moved is in place then.
  for (const Job& job : jobs) {
    if (!job.moved && job.moved.code() != Errc::corrupt) co_return job.moved.error();
  }
  progress.unreadable += static_cast<uint64_t>(std::ranges::count_if(jobs, [](const Job& job) { return !job.moved; }));
  progress.visited += versions;
  progress.finished = !page.truncated;
  record->key = page.next;
  record->version = page.next_version;
  co_return Result<void>();
}

Task<void> Converter::run_jobs(std::vector<Job>* jobs, bool in_order) {
  size_t next = 0;
  Scope workers(core_.loop);
  for (size_t i = 0; i < std::min(kMovesAtOnce, jobs->size()); ++i)
    workers.spawn(&Converter::take_jobs, this, jobs, &next, in_order);
  co_await workers.join();
}

Task<void> Converter::take_jobs(std::vector<Job>* jobs, size_t* next, bool in_order) {
  while (*next < jobs->size() && !context().cancel.cancelled()) {
    Job& job = (*jobs)[(*next)++];
    // A move frees chunks to which the absent node's index still refers.
    if (may_lack_writes_ && may_lack_writes_()) {
      job.moved =
          Error(Errc::unavailable, "an absent node may have newer writes; start or remove it, as cairn health advises");
      continue;
    }
    job.moved = co_await mover_.move(job.name, job.version, context(job.bucket));
    if (job.moved.code() == Errc::corrupt)
      LOG(warn, "bucket {}: '{}' can't be read, and stays in its pool: {}", job.name, printable(job.version.key),
          job.moved.error().message());
    if (in_order && !is_settled(job.moved)) *next = jobs->size();
  }
}

}  // namespace cairn::object
