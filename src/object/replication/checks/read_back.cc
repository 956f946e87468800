#include "object/replication/checks/read_back.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/reason.h"
#include "object/keys.h"
#include "object/replication/marks.h"
#include "object/replication/remote_reads.h"

namespace cairn::object {
namespace {

// A remote that has corrupted so many copies of a version in a row gets no more.
constexpr size_t kMostUnreadableCopies = 4;

struct ComparedRange final : RangeChooser {
  Result<ByteRange> choose(const ObjectInfo& now) override {
    if (now.size < range.offset + range.length) return Error(Errc::not_found, Reason::no_version, "version");
    return range;
  }

  ByteRange range;
};

// Opens the version for each range, so that a slow remote holds none of the buffers that clients need.
Task<Result<bool>> differs_at(ReplicationContext* context, const ReplicationLink* link, ObjectName name,
                              uint64_t offset, std::string_view expected) {
  ComparedRange chooser;
  chooser.range = {offset, expected.size()};
  CO_TRY(const auto reader, co_await context->store.open(link->name(), std::move(name), &chooser, link->call));
  bool differs = false;
  while (!expected.empty()) {
    CO_TRY(const mem::BufChain piece, co_await reader->next());
    ASSERT(!piece.empty());
    piece.for_each([&](std::span<const std::byte> bytes) {
      differs |= !expected.starts_with(std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()));
      expected.remove_prefix(bytes.size());
    });
  }
  co_return differs;
}

Task<Result<void>> mark_version(ReplicationContext* context, BucketPtr bucket, std::string key, uint64_t sequence) {
  const auto mark = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* record) {
    if (record == nullptr || record->replication.state == ReplicationState::none ||
        replication_rule_for(ref.config(), key, *record) == nullptr)
      return;
    record->replication.needs_read_back = true;
    mark_pending(commit, ref.id, key, *record, {.unix_ns = context->core.wall.unix_ns(), .may_exist = true});
  };
  co_return co_await context->objects.edit_marks(bucket->info.name, key, sequence, mark, context->call(bucket->id));
}

Task<Result<void>> mark_keys_of_source(ReplicationContext* context, std::string name, std::string remote,
                                       const std::vector<std::string>* keys) {
  CallContext call = context->call();
  call.deadline = context->core.loop.now() + seconds(5);
  CO_TRY(const BucketPtr bucket, co_await context->store.find_bucket(std::move(name), call));
  if (bucket->config.replication.remote != remote) co_return Result<void>();
  for (const std::string& key : *keys) {
    const ListQuery versions{.prefix = key, .end_before = key + '\0'};
    CO_TRY(co_await mark_for_read_back(context, bucket, versions, FailedVersions::include));
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<CopyComparison>> compare_with_copy(ReplicationContext* context, const ReplicationLink* link,
                                               ObjectName name, const remote::ListEntry* copy) {
  const uint64_t window = std::min(copy->size, context->options.buffer_bytes / 4);
  BufferShare share(*context, *link);
  CO_TRY(co_await share.take(window));
  for (remote::GetOptions range{.version_id = copy->version_id, .length = window};; range.offset += window) {
    CO_TRY(const remote::GetResult got, co_await read_remote_range(context, link, name.key, range));
    if (got.body.size() != std::min(window, copy->size - range.offset)) co_return CopyComparison::different;
    const Result<bool> differs = co_await differs_at(context, link, name, range.offset, got.body);
    if (differs.code() == Errc::corrupt) co_return CopyComparison::local_data_lost;
    if (!differs) co_return differs.error();
    if (*differs) co_return CopyComparison::different;
    if (range.offset + window >= copy->size) co_return CopyComparison::same;
  }
}

Task<Result<bool>> is_last_copy_intact(ReplicationContext* context, const ReplicationLink* link, const ObjectInfo* info,
                                       std::vector<const RemoteVersion*> copies) {
  ASSERT(!copies.empty());
  std::ranges::sort(copies);  // as in their listing, the last to arrive first
  const std::string& id = copies.front()->entry.version_id;
  // Another Cairn keeps the version's id, and never replaces the data of a version that it has.
  const size_t limit = parse_version(id) ? 1 : kMostUnreadableCopies;
  std::string cause = "its data differs";
  for (size_t i = 0; i < limit; ++i) {
    if (i == copies.size()) co_return false;
    const auto compared = co_await compare_with_copy(context, link, {info->key, info->version}, &copies[i]->entry);
    if (!compared) {
      if (compared.code() != Errc::not_found && !is_lasting_failure(compared.error())) co_return compared.error();
      cause = describe_failure(compared.error());
      continue;
    }
    if (*compared == CopyComparison::same) co_return i == 0;
    if (*compared == CopyComparison::local_data_lost) co_return Error(Errc::corrupt, Reason::object_lost, "lost");
  }
  co_return Error(Errc::corrupt,
                  fmt::format("its copy {} at the remote is corrupt or unreadable ({}); replicate to an unused prefix, "
                              "or check that this version reads here, delete its copies there, and retry",
                              id, cause));
}

Task<Result<void>> mark_for_read_back(ReplicationContext* context, BucketPtr bucket, ListQuery query,
                                      FailedVersions failed) {
  for (;;) {
    CO_TRY(const ListResult page,
           co_await context->store.list_versions(bucket->info.name, query, context->call(bucket->id)));
    for (const ObjectInfo& version : page.objects) {
      const bool is_skipped = failed == FailedVersions::skip && version.replication.state == ReplicationState::failed;
      if (version.delete_marker || is_skipped) continue;
      CO_TRY(co_await mark_version(context, bucket, version.key, version.sequence));
    }
    if (!page.advance(query)) co_return Result<void>();
  }
}

Task<void> request_read_back(ReplicationContext* context, std::string remote, std::vector<std::string> keys) {
  std::erase_if(keys, [](const std::string& key) { return key.size() > keys::kMaxObjectKey; });
  if (keys.empty()) co_return;
  const auto buckets = co_await context->store.list_buckets(context->call());
  if (!buckets) {
    LOG(warn, "the replicas at remote {} can't be checked: {}", remote, describe_failure(buckets.error()));
    co_return;
  }
  for (const BucketInfo& bucket : *buckets) {
    const Result<void> marked = co_await mark_keys_of_source(context, bucket.name, remote, &keys);
    if (marked || marked.code() == Errc::not_found) continue;
    LOG(warn, "bucket {}: if it replicates to remote {}, repeat the pull once it is available: {}", bucket.name, remote,
        describe_failure(marked.error()));
  }
}

}  // namespace cairn::object
