#include "object/replication/foreign_replicas.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "object/keys.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {
namespace {

constexpr size_t kSampledReplicas = 8;

// Tests the path, and what follows each of its slashes.
bool has_matching_tail(std::string_view path, const auto& matches) {
  while (!matches(path)) {
    const size_t slash = path.find('/');
    if (slash == std::string_view::npos) return false;
    path.remove_prefix(slash + 1);
  }
  return true;
}

// The first objects outside Cairn's own folders, which may fill any number of pages.
Task<Result<std::vector<remote::ListEntry>>> list_first_objects(const ReplicationLink* link) {
  constexpr int kMaxPages = 16;
  std::vector<remote::ListEntry> found;
  remote::ListOptions options;
  for (int pages = 0; pages < kMaxPages && found.size() < kSampledReplicas; ++pages) {
    CO_TRY(remote::ListPage page, co_await link->client->list_versions(options, link->call.cancel));
    const std::string last = page.entries.empty() ? "" : page.entries.back().key;
    for (remote::ListEntry& entry : page.entries) {
      if (!entry.is_delete_marker && !entry.key.empty() && entry.key.size() <= keys::kMaxObjectKey &&
          !is_reserved_remote_key(entry.key))
        found.push_back(std::move(entry));
    }
    if (page.cursor.empty()) break;
    const std::string folder = last.substr(0, last.find('/') + 1);
    // Their keys are ASCII below '~'.
    if (is_reserved_remote_key(folder) && options.start_after < folder) {
      options = {.start_after = folder + "~"};
    } else {
      options.cursor = std::move(page.cursor);
    }
  }
  co_return found;
}

struct SampledOwners {
  bool has_own = false;
  std::string sender{};            // another bucket of this cluster, which has replicated a version that this one lacks
  std::string holder{};            // one that has such a version, perhaps from a pull
  std::string unknown_key{};       // of a replica that the bucket can't have sent
  std::string other_prefix_key{};  // of an object that was sent through a remote above or below this one
};

// Unlike a pull, it takes no object with the same key and data for that version.
Task<Result<std::optional<ObjectRecord>>> find_same_version(ReplicationContext* context, std::string bucket,
                                                            std::string key, ImportedVersion version,
                                                            CallContext call) {
  CO_TRY(auto found, co_await find_local_version(context, std::move(bucket), key, version, call));
  if (found && imported_sequence(found->to_info(key)) != version.sequence) found.reset();
  co_return found;
}

Task<Result<void>> find_owner(ReplicationContext* context, const ReplicationLink* link,
                              const std::vector<BucketInfo>* buckets, const remote::ListEntry* entry,
                              SampledOwners* owners) {
  const CallContext call{link->call.deadline, link->call.cancel};
  const auto head = co_await link->client->head(entry->key, {.version_id = entry->version_id}, call.cancel);
  if (!head && head.code() != Errc::not_found && !is_lasting_failure(head.error())) co_return head.error();
  if (!head) co_return Result<void>();
  const std::optional<VersionOrigin> origin = VersionOrigin::of_replica(entry->key, *head);
  if (!origin) {
    const auto is_its_key = [&](std::string_view key) { return VersionOrigin::of_replica(key, *head).has_value(); };
    if (has_matching_tail(link->prefix + entry->key, is_its_key) ||
        has_matching_tail(entry->key, is_reserved_remote_key))
      owners->other_prefix_key = entry->key;
    co_return Result<void>();
  }
  CO_TRY(const auto own, co_await find_same_version(context, link->name(), entry->key, origin->version, call));
  owners->has_own |= own.has_value();
  if (own) co_return Result<void>();
  // A bucket that has been replicated before may have deleted the version since.
  if (link->bucket->config.replication.scan == 0 ||
      origin->version.modified_unix_ns < link->bucket->info.created_unix_ns)
    owners->unknown_key = entry->key;
  for (const BucketInfo& other : *buckets) {
    const auto found = co_await find_same_version(context, other.name, entry->key, origin->version, call);
    const std::optional<ObjectRecord> record = found.value_or(std::nullopt);
    if (record)
      (record->replication.state == ReplicationState::completed ? owners->sender : owners->holder) = other.name;
  }
  co_return Result<void>();
}

}  // namespace

Result<void> require_unreserved_prefix(const ReplicationLink& link) {
  if (!has_matching_tail(link.prefix, is_reserved_remote_key)) return {};
  return Error(Errc::condition_failed,
               fmt::format("the prefix of remote '{}' is in a folder of Cairn's own data; register one with another",
                           link.remote));
}

Task<Result<void>> require_no_foreign_replicas(ReplicationContext* context, const ReplicationLink* link, bool pulled,
                                               bool has_earlier_date) {
  CO_TRY(std::vector<remote::ListEntry> entries, co_await list_first_objects(link));
  // The lost cluster may have moved the bucket there after the date of its restore.
  const auto precedes_bucket = [&](const remote::ListEntry& entry) {
    const int64_t arrived_unix_s = entry.received_unix_s != 0 ? entry.received_unix_s : entry.modified_unix_s;
    return seconds(arrived_unix_s).ns < link->bucket->info.created_unix_ns;
  };
  if (has_earlier_date && !pulled && std::ranges::any_of(entries, precedes_bucket))
    co_return Error(Errc::condition_failed,
                    fmt::format("the bucket was restored to an earlier date, and remote '{}' has objects, which may "
                                "be later ones; register one with a new prefix",
                                link->remote));
  entries.resize(std::min(entries.size(), kSampledReplicas));
  CO_TRY(const std::vector<BucketInfo> buckets,
         co_await context->store.list_buckets({link->call.deadline, link->call.cancel}));
  SampledOwners owners;
  for (const remote::ListEntry& entry : entries) CO_TRY(co_await find_owner(context, link, &buckets, &entry, &owners));
  const std::string& other_bucket = owners.has_own || owners.holder.empty() ? owners.sender : owners.holder;
  if (!other_bucket.empty())
    co_return Error(Errc::condition_failed,
                    fmt::format("remote '{}' has replicas of bucket '{}'; register one with another bucket or prefix",
                                link->remote, other_bucket));
  const std::string& foreign_key =
      owners.has_own || owners.unknown_key.empty() ? owners.other_prefix_key : owners.unknown_key;
  if (pulled || foreign_key.empty()) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format("remote '{}' has replicas that this bucket lacks, such as '{}', and a restore would add them; "
                  "register one with another bucket or prefix, or run 'cairn replication pull' if they belong here",
                  link->remote, foreign_key));
}

}  // namespace cairn::object
