#include "object/data/uploads.h"

#include <fmt/core.h>

#include "base/bounded_clock.h"
#include "base/reason.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/commits/freeze.h"
#include "object/keys.h"
#include "object/losses/loss_watch.h"
#include "object/losses/suspect_chunks.h"
#include "object/losses/upload_check.h"

namespace cairn::object {
namespace {

Error no_upload() { return {Errc::not_found, Reason::no_upload, "upload"}; }
Error bad_part(uint32_t number) { return {Errc::invalid_argument, fmt::format("part {}", number)}; }

Task<Result<void>> check_parts(const Base& base, const PartTable* table, UploadCheck level,
                               client::CallContext context) {
  CO_TRY(const auto lost, co_await find_lost_run(&base, table->runs(), level, context));
  if (lost) co_return bad_part(table->parts[*lost].number);
  co_return Result<void>();
}

// Ids of one key ascend with time: 8 bytes of it, then 8 random ones.
Id128 new_upload_id(int64_t unix_ns, Rng& rng) {
  Id128 id = Id128::random(rng);
  for (size_t i = 0; i < 8; ++i) id.bytes[i] = static_cast<uint8_t>(static_cast<uint64_t>(unix_ns) >> (56 - 8 * i));
  return id;
}

bool same_parts(const std::vector<PartInfo>& named, const std::vector<PartInfo>& stored) {
  return std::ranges::equal(
      named, stored, [](const PartInfo& a, const PartInfo& b) { return a.number == b.number && a.etag == b.etag; });
}

// So that nothing changes while a split moves the upload's records, or after it has.
void require_range_unchanged(Commit& commit, const Buckets::Ref& ref) {
  commit.require_unchanged(Guard::bucket, keys::bucket_state(ref.id), ref.state->bytes);
}

}  // namespace

Task<Result<Uploads::Found>> Uploads::find(std::string bucket, std::string key, std::string upload_id,
                                           CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  const std::optional<Id128> id = Id128::parse(upload_id);
  for (;;) {
    std::optional<std::string> bytes;
    if (id && key.size() <= keys::kMaxObjectKey) {
      CO_TRY(bytes, co_await core_.client.kv_get(ref.group, keys::upload(ref.id, key, *id), core_.call(context)));
    }
    if (bytes) {
      CO_TRY(auto record, UploadRecord::decode(*bytes));
      co_return Found{.bucket = ref, .id = *id, .record = std::move(record)};
    }
    CO_TRY(const bool changed, co_await router_.relocate(key, ref, context));
    if (!changed) co_return no_upload();
  }
}

std::optional<UsageCounters::Pending> Uploads::count(Commit& commit, const Buckets::Ref& ref, std::string_view key,
                                                     const Usage& change) {
  if (change == Usage()) return std::nullopt;
  // A range is frozen while its keys are counted.
  require_not_frozen(commit, ref.id);
  if (!ref.state->record.counts(key)) return std::nullopt;
  return usage_.add_to(commit, ref.id, change);
}

Task<Result<std::string>> Uploads::create(std::string bucket, std::string key, ObjectStore::UploadOptions options,
                                          CallContext context) {
  const UploadRecord record{
      .options = std::move(options), .initiated_unix_ns = latest_unix_ns(core_.wall), .counted = true};
  const Usage growth{.uploads = 1};
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  CO_TRY(co_await quotas_.admit(ref, {growth}, true, context));
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    if (!ref.takes_writes(key)) CO_TRY(co_await router_.prepare_write(key, ref, context));
    // Never the same twice: a lost attempt that applied late would bring a completed upload back, whose abort then
    // deletes the object's data.
    const Id128 id = new_upload_id(record.initiated_unix_ns, core_.loop.rng());
    Commit commit;
    require_range_unchanged(commit, ref);
    const std::string stored_key = keys::upload(ref.id, key, id);
    if (key.size() > keys::kMaxObjectKey || stored_key.size() > client::Client::kMaxKeyBytes) {
      co_return Error(Errc::too_large, "the key is too long");
    }
    commit.put(stored_key, record.encode());
    std::optional<UsageCounters::Pending> counter = count(commit, ref, key, growth);
    const auto blocked = co_await commit.run(core_.client, ref.group, mem::Purpose::client, budget.deadline());
    if (counter && blocked) usage_.finish(*std::move(counter), *blocked);
    if (!blocked) {
      if (!budget.take(blocked.code())) co_return blocked.error();
      CO_TRY(const auto stored, co_await core_.client.kv_get(ref.group, stored_key, {.deadline = budget.deadline()}));
      if (!stored) continue;
    } else if (*blocked) {
      if (*blocked != Guard::usage) CO_TRY(co_await objects_.clear_way(**blocked, key, ref, context));
      continue;
    }
    co_return id.to_string();
  }
  co_return Error(Errc::busy, "too many concurrent changes to the bucket; try again later");
}

Task<Result<void>> Uploads::admit_part(const Found& upload, std::string key, int64_t bytes, bool commits,
                                       CallContext context) {
  const Buckets::Ref ref = upload.bucket;
  Growth growth{.change = {.upload_bytes = bytes}};
  const Result<void> admitted = co_await quotas_.admit(ref, growth, commits, context);
  if (admitted || !is_quota_error(admitted.error())) co_return admitted;
  // A full bucket must let its objects be replaced, also several at once. So an upload that is no larger than what it
  // replaces needs room only among the other uploads, which bounds all that is stored to twice the quota.
  CO_TRY(const Usage of_empty, co_await objects_.growth_of(ref, std::move(key), 0, context));
  const int64_t replaced = -of_empty.version_bytes;
  if (replaced == 0) co_return admitted;
  CO_TRY(const int64_t stored, co_await UsageCounters::bytes_of_parts(core_, ref.id, upload.id, context));
  growth.credit_bytes = stored + bytes <= replaced ? INT64_MAX : replaced;
  co_return co_await quotas_.admit(ref, growth, commits, context);
}

Task<Result<void>> Uploads::check_quota(Found upload, std::string key, uint32_t number, uint64_t size,
                                        CallContext context) {
  Buckets::Ref& ref = upload.bucket;
  CO_TRY(const bool limited, co_await quotas_.applies(*ref.state->bucket, context));
  if (!limited) co_return Result<void>{};
  // Without room for one more object the upload could not complete.
  CO_TRY(co_await objects_.check_quota(ref.state->record.info.name, key, upload.record.counted ? 0 : size, context));
  if (!upload.record.counted) co_return Result<void>{};
  CO_TRY(co_await router_.relocate(key, ref, context));
  CO_TRY(const auto old_bytes,
         co_await core_.client.kv_get(ref.group, keys::part(ref.id, upload.id, number), core_.call(context)));
  CO_TRY(const PartRecord old, old_bytes ? PartRecord::decode(*old_bytes) : PartRecord());
  co_return co_await admit_part(upload, std::move(key), static_cast<int64_t>(size - old.data.size), false, context);
}

Task<Result<ObjectInfo>> Uploads::commit_part(Found upload, std::string key, uint32_t number, DataSink& sink,
                                              Writer::Commit commit, CallContext context) {
  Buckets::Ref& ref = upload.bucket;
  context.bucket = ref.bucket_id();
  bool outdated = !ref.takes_writes(key);
  PartRecord record{.data = sink.data(), .etag = commit.etag, .modified_unix_ns = 0, .checksum = commit.checksum};
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    CO_TRY(co_await sink.flush());
    record.data = sink.data();  // a spooled stripe has its layout only now
    if (std::exchange(outdated, false)) {
      const Result<void> prepared = co_await router_.prepare_write(key, ref, context);
      if (!prepared) co_return prepared.code() == Errc::not_found ? no_upload() : prepared.error();
    }
    const std::string part_key = keys::part(ref.id, upload.id, number);
    CO_TRY(auto old_bytes, co_await core_.client.kv_get(ref.group, part_key, core_.call(context)));
    record.modified_unix_ns = latest_unix_ns(core_.wall);
    Commit batch;
    require_range_unchanged(batch, ref);
    batch.require_present(Guard::upload, keys::upload(ref.id, key, upload.id));
    require_not_frozen(batch, upload.id);
    auto added = static_cast<int64_t>(record.data.size);
    if (old_bytes) {
      CO_TRY(const auto old, PartRecord::decode(*old_bytes));
      added -= static_cast<int64_t>(old.data.size);
      if (old.data.size > 0 && old.data.id != record.data.id) {
        GarbageRecord garbage;
        garbage.data.push_back(old.data);
        batch.put(keys::garbage(core_.wall.unix_ns(), old.data.id.lease()), garbage.encode());
      }
    }
    batch.require_unchanged(Guard::record, part_key, std::move(old_bytes));
    batch.put(part_key, record.encode());
    if (!upload.record.counted) added = 0;
    CO_TRY(co_await admit_part(upload, key, added, true, context));
    std::optional<UsageCounters::Pending> counter = count(batch, ref, key, {.upload_bytes = added});
    const CommitOutcome outcome = co_await session_.commit(std::move(batch), record.data.id, ref.group, budget);
    if (counter && !outcome.error) usage_.finish(*std::move(counter), outcome.blocked);
    if (outcome.error) {
      // Nobody else can tell whether it is there: the client sends the part again, and if it is, that replaces it.
      if (outcome.unknown) sink.abandon();
      co_return *outcome.error;
    }
    if (!outcome.blocked) {
      sink.keep();
      core_.metrics.commits.add();
      co_return ObjectInfo{.key = std::move(key),
                           .size = record.data.size,
                           .etag = record.etag,
                           .modified_unix_ns = record.modified_unix_ns,
                           .attributes = {},
                           .checksum = record.checksum,
                           .parts = {},
                           .encryption = upload.record.options.encryption};
    }
    switch (*outcome.blocked) {
      case Guard::upload:
        co_return no_upload();
      case Guard::session:
        co_return Error(Errc::unavailable, "this gateway's write session was fenced; try again");
      case Guard::frozen:
        CO_TRY(co_await wait_until_thawed(core_, ref.group, upload.id, context));
        if (const Result<void> thawed = co_await objects_.clear_way(Guard::frozen, key, ref, context); !thawed)
          co_return thawed.code() == Errc::not_found ? no_upload() : thawed.error();
        break;
      case Guard::bucket:
        outdated = true;
        continue;
      case Guard::record:
      case Guard::usage:
        break;
    }
    core_.metrics.conflicts.add();
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent uploads of the same part");
}

Task<Result<ObjectStore::PartList>> Uploads::list_parts(Found upload, uint32_t after, size_t limit,
                                                        CallContext context) {
  ObjectStore::PartList out;
  const Buckets::Ref ref = upload.bucket;
  if (after == UINT32_MAX) co_return out;
  const kv::ScanOptions range{.begin = keys::part(ref.id, upload.id, after + 1),
                              .end = kv::prefix_end(keys::part_prefix(ref.id, upload.id))};
  // One more than wanted tells whether more follow.
  CO_TRY(const auto items, co_await client::scan_all(core_.client, ref.group, range, core_.call(context), limit + 1));
  for (const kv::KeyValue& item : items) {
    const std::optional<uint32_t> number = keys::part_number(item.key);
    if (!number) co_return Error(Errc::corrupt, "a part record with a malformed key");
    CO_TRY(auto record, PartRecord::decode(item.value));
    out.parts.push_back({.number = *number,
                         .size = record.data.size,
                         .etag = std::move(record.etag),
                         .modified_unix_ns = record.modified_unix_ns,
                         .checksum = std::move(record.checksum)});
  }
  if (out.parts.size() > limit) {
    out.more = true;
    out.parts.resize(limit);
  }
  co_return out;
}

Task<Result<Uploads::Assembly>> Uploads::assemble(const Found& upload, const ObjectStore::Completion& completion,
                                                  CallContext context) {
  Assembly out;
  out.table.parts.reserve(completion.parts.size());
  auto wanted = completion.parts.begin();
  const std::string prefix = keys::part_prefix(upload.bucket.id, upload.id);
  for (client::KeyPager pages(core_.client, upload.bucket.group, keys::starting_with(prefix)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.call(context)));
    for (const kv::KeyValue& item : items) {
      const std::optional<uint32_t> number = keys::part_number(item.key);
      if (!number) co_return Error(Errc::corrupt, "a part record with a malformed key");
      CO_TRY(auto record, PartRecord::decode(item.value));
      if (wanted != completion.parts.end() && wanted->number < *number) co_return bad_part(wanted->number);
      if (wanted == completion.parts.end() || wanted->number != *number) {
        if (record.data.size > 0) out.left_over.push_back(record.data);
        out.left_over_size += record.data.size;
        continue;
      }
      if (record.etag != wanted->etag) co_return bad_part(*number);
      if (wanted->checksum && (!record.checksum || record.checksum->value != wanted->checksum->value)) {
        co_return bad_part(*number);
      }
      out.size += record.data.size;
      out.table.parts.push_back({.number = *number,
                                 .data = record.data,
                                 .etag = std::move(record.etag),
                                 .checksum = std::move(record.checksum)});
      ++wanted;
    }
  }
  if (wanted != completion.parts.end()) co_return bad_part(wanted->number);
  co_return out;
}

Task<Result<ObjectInfo>> Uploads::complete(std::string bucket, std::string key, std::string upload_id,
                                           ObjectStore::Completion completion, CallContext context) {
  if (completion.parts.empty()) co_return Error(Errc::invalid_argument, "no parts");
  for (size_t i = 1; i < completion.parts.size(); ++i) {
    if (completion.parts[i - 1].number >= completion.parts[i].number) {
      co_return Error(Errc::invalid_argument, "parts are not in ascending order");
    }
  }
  bool is_checked = false;
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const auto upload = co_await find(bucket, key, upload_id, context);
    if (!upload) {
      const std::optional<Id128> id = Id128::parse(upload_id);
      if (upload.reason() != Reason::no_upload || !id) co_return upload.error();
      CO_TRY(auto before, co_await completed_before(bucket, key, *id, completion, context));
      if (before) co_return *std::move(before);
      co_return no_upload();
    }
    // Before the freeze, which does not last that long. The assembly below reports what else is wrong.
    const bool after_loss = !is_checked && (co_await may_have_lost_objects(core_, core_.call(context))).value_or(true);
    if (after_loss || (!is_checked && core_.stripes != nullptr)) {
      const bool is_recent = latest_unix_ns(core_.wall) - upload->record.initiated_unix_ns < kCorruptionCheckAge.ns;
      const UploadCheck usual = is_recent ? UploadCheck::holders : UploadCheck::corruption;
      const Result<Assembly> parts = co_await assemble(*upload, completion, context);
      if (!parts && parts.code() != Errc::invalid_argument) co_return parts.error();
      is_checked = parts.has_value();
      if (parts)
        CO_TRY(co_await check_parts(core_, &parts->table, after_loss ? UploadCheck::all_chunks : usual,
                                    core_.call(context)));
    }
    Freeze freeze(core_, upload->bucket.group, upload->id);
    CO_TRY(const auto missing,
           co_await freeze.take(Guard::upload, keys::upload(upload->bucket.id, key, upload->id), context));
    if (missing) continue;  // completed or aborted meanwhile: look again
    bool try_again = false;
    auto completed = co_await complete_frozen(*upload, key, completion, freeze, try_again, context);
    if (completed) co_return completed;
    co_await freeze.thaw(context);
    if (completed.code() == Errc::invalid_argument) {
      // Parts seem to be missing while a split deletes them in their old range.
      Buckets::Ref now = upload->bucket;
      CO_TRY(try_again, co_await router_.relocate(key, now, context));
    }
    if (!try_again) co_return completed;
    CO_TRY(co_await core_.pause(attempt + 1, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent attempts to complete the upload");
}

Task<Result<ObjectInfo>> Uploads::complete_frozen(const Found& upload, std::string key,
                                                  const ObjectStore::Completion& completion, Freeze& freeze,
                                                  bool& try_again, CallContext context) {
  CO_TRY(Assembly assembly, co_await assemble(upload, completion, context));
  CO_TRY(const DataId table_id, co_await session_.new_data(upload.bucket.state->pool, context));
  Objects::Replacement replacement{.key = key, .record = {}, .conditions = completion.conditions};
  replacement.record.data = {.id = table_id, .size = assembly.size};
  replacement.record.etag = completion.etag;
  replacement.record.modified_unix_ns = latest_unix_ns(core_.wall);
  replacement.record.attributes = upload.record.options.attributes;
  replacement.record.checksum = completion.checksum;
  replacement.record.part_count = static_cast<uint32_t>(assembly.table.parts.size());
  replacement.record.upload = upload.id;
  replacement.record.encryption = upload.record.options.encryption;
  replacement.event = EventKind::complete_upload;
  replacement.version = completion.version;
  replacement.parts = &assembly.table;
  if (upload.record.counted)
    replacement.usage = {.uploads = -1, .upload_bytes = -static_cast<int64_t>(assembly.size + assembly.left_over_size)};
  CO_TRY(replacement.table, assembly.table.encode());

  GarbageRecord garbage;
  garbage.bucket = upload.bucket.id;
  garbage.upload = upload.id;
  garbage.data = std::move(assembly.left_over);
  replacement.add = [&](Commit& commit) {
    freeze.end_with(commit);
    commit.erase(keys::upload(upload.bucket.id, key, upload.id));
    commit.put(keys::garbage(core_.wall.unix_ns(), upload.id), garbage.encode());
  };
  Buckets::Ref ref = upload.bucket;
  Objects::Outcome outcome = co_await objects_.replace(ref, replacement, context);
  // A split changes the range's record more often than many parts can be read.
  for (uint32_t attempt = 0; attempt < kMaxAttempts && outcome.blocked == Guard::bucket; ++attempt) {
    CO_TRY(co_await router_.prepare_write(key, ref, context));
    if (ref.id != upload.bucket.id) break;
    outcome = co_await objects_.replace(ref, replacement, context);
  }
  // After an unknown outcome the client asks again, and finds the upload or the object.
  if (outcome.error) co_return *outcome.error;
  if (outcome.blocked) {
    // The bucket may be about to go, or has gone, or we were slow and somebody broke our freeze. After a
    // fenced session the next attempt opens a new one.
    if (outcome.blocked != Guard::session) CO_TRY(co_await objects_.clear_way(*outcome.blocked, key, ref, context));
    try_again = true;
    co_return Error(Errc::busy, "too many concurrent changes to the upload; try again later");
  }
  ObjectInfo info = replacement.record.to_info(std::move(key));
  for (const TablePart& part : assembly.table.parts) {
    info.parts.push_back(part.to_info(replacement.record.modified_unix_ns));
  }
  co_return info;
}

Task<Result<std::optional<ObjectInfo>>> Uploads::completed_before(std::string bucket, std::string key, Id128 upload,
                                                                  const ObjectStore::Completion& completion,
                                                                  CallContext context) {
  auto found = co_await objects_.find(std::move(bucket), std::move(key), context);
  if (!found) {
    if (found.code() == Errc::not_found) co_return std::optional<ObjectInfo>();
    co_return found.error();
  }
  if ((*found)->record.upload != upload || !same_parts(completion.parts, (*found)->info.parts)) {
    co_return std::optional<ObjectInfo>();
  }
  co_return std::optional<ObjectInfo>(std::move((*found)->info));
}

Task<Result<void>> Uploads::abort(std::string bucket, std::string key, std::string upload_id, CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(Found upload, co_await find(bucket, key, upload_id, context));
    Buckets::Ref& ref = upload.bucket;
    if (!ref.takes_writes(key)) CO_TRY(co_await router_.prepare_write(key, ref, context));
    // Its parts must not change while they are added up.
    Freeze freeze(core_, ref.group, upload.id);
    const bool freezes = upload.record.counted;
    Result<std::optional<Guard>> blocked = std::optional<Guard>();
    if (freezes) blocked = co_await freeze.take(Guard::upload, keys::upload(ref.id, key, upload.id), context);
    if (blocked && !*blocked) {
      blocked = co_await try_abort(upload, key, freezes ? &freeze : nullptr, context);
      if (blocked && !*blocked) co_return Result<void>{};
      if (freezes) co_await freeze.thaw(context);
    }
    if (!blocked) co_return blocked.error();
    if (*blocked == Guard::frozen) CO_TRY(co_await wait_until_thawed(core_, ref.group, upload.id, context));
    if (*blocked == Guard::frozen || *blocked == Guard::bucket)
      CO_TRY(co_await objects_.clear_way(**blocked, key, ref, context));
    if (*blocked == Guard::upload) CO_TRY(co_await router_.relocate(key, ref, context));
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent changes to the upload; try again later");
}

Task<Result<std::optional<Guard>>> Uploads::try_abort(Found upload, std::string key, Freeze* freeze,
                                                      CallContext context) {
  Buckets::Ref& ref = upload.bucket;
  const Id128 range = ref.id;
  Usage change;
  if (upload.record.counted) {
    CO_TRY(const int64_t bytes, co_await UsageCounters::bytes_of_parts(core_, range, upload.id, context));
    change = {.uploads = -1, .upload_bytes = -bytes};
  }
  GarbageRecord garbage;
  garbage.bucket = range;
  garbage.upload = upload.id;
  garbage.upload_data = true;
  // A split changes the range's record more often than many parts can be read.
  for (uint32_t attempt = 0; attempt < kMaxAttempts && ref.id == range; ++attempt) {
    Commit commit;
    require_range_unchanged(commit, ref);
    commit.require_present(Guard::upload, keys::upload(range, key, upload.id));
    commit.put(keys::garbage(core_.wall.unix_ns(), upload.id), garbage.encode());
    commit.erase(keys::upload(range, key, upload.id));
    freeze != nullptr ? freeze->end_with(commit) : require_not_frozen(commit, upload.id);
    std::optional<UsageCounters::Pending> counter = count(commit, ref, key, change);
    bool repeated = false;
    CO_TRY(const auto blocked,
           co_await commit.run_repeatable(core_, ref.group, mem::Purpose::internal, context.deadline, &repeated));
    if (counter && !repeated) usage_.finish(*std::move(counter), blocked);
    if (blocked != Guard::bucket) co_return blocked;
    CO_TRY(co_await router_.prepare_write(key, ref, context));
  }
  co_return std::optional(Guard::bucket);
}

}  // namespace cairn::object
