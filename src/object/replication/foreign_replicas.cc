#include "object/replication/foreign_replicas.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <vector>

#include "object/keys.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {
namespace {

// Tests the path, and what follows each of its slashes.
bool has_matching_tail(std::string_view path, const auto& matches) {
  while (!matches(path)) {
    const size_t slash = path.find('/');
    if (slash == std::string_view::npos) return false;
    path.remove_prefix(slash + 1);
  }
  return true;
}

// Whether a bucket has sent it through a remote above or below this one.
Task<bool> is_replica_of_other_prefix(const ReplicationLink* link, const remote::ListEntry* entry) {
  const auto head = co_await link->client->head(entry->key, {.version_id = entry->version_id}, link->call.cancel);
  const auto is_its_key = [&](std::string_view key) { return VersionOrigin::of_replica(key, *head).has_value(); };
  co_return head.has_value() && has_matching_tail(link->prefix + entry->key, is_its_key);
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
  constexpr size_t kSamples = 8;
  const CallContext call{link->call.deadline, link->call.cancel};
  CO_TRY(remote::ListPage page, co_await link->client->list_versions({}, call.cancel));
  std::erase_if(page.entries, [](const remote::ListEntry& entry) {
    return entry.is_delete_marker || entry.key.empty() || entry.key.size() > keys::kMaxObjectKey ||
           is_reserved_remote_key(entry.key);
  });
  // The lost cluster may have moved the bucket there after the date of its restore.
  const auto precedes_bucket = [&](const remote::ListEntry& entry) {
    const int64_t arrived_unix_s = entry.received_unix_s != 0 ? entry.received_unix_s : entry.modified_unix_s;
    return seconds(arrived_unix_s).ns < link->bucket->info.created_unix_ns;
  };
  if (has_earlier_date && !pulled && std::ranges::any_of(page.entries, precedes_bucket))
    co_return Error(Errc::condition_failed,
                    fmt::format("the bucket was restored to an earlier date, and remote '{}' has objects, which may "
                                "be later ones; register one with a new prefix",
                                link->remote));
  page.entries.resize(std::min(page.entries.size(), kSamples));
  CO_TRY(const std::vector<BucketInfo> buckets, co_await context->store.list_buckets(call));
  std::string foreign_key;
  for (const remote::ListEntry& entry : page.entries) {
    RemoteVersion version{.entry = entry};
    if (!co_await identify(link, entry.key, &version)) continue;
    if (!version.origin) {
      if (co_await is_replica_of_other_prefix(link, &entry)) foreign_key = entry.key;
      continue;
    }
    CO_TRY(const auto own, co_await find_local_version(context, link->name(), entry.key, *version.origin, call));
    if (own) co_return Result<void>();
    // A bucket that has been replicated before may have deleted the version since.
    if (link->bucket->config.replication.scan == 0 ||
        version.origin->modified_unix_ns < link->bucket->info.created_unix_ns)
      foreign_key = entry.key;
    for (const BucketInfo& other : buckets) {
      const auto found = co_await find_local_version(context, other.name, entry.key, *version.origin, call);
      if (!found || !found->has_value()) continue;
      co_return Error(Errc::condition_failed,
                      fmt::format("remote '{}' has replicas of bucket '{}'; register one with another bucket or prefix",
                                  link->remote, other.name));
    }
  }
  if (pulled || foreign_key.empty()) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format("remote '{}' has replicas that this bucket lacks, such as '{}', and a restore would add them; "
                  "register one with another bucket or prefix, or run 'cairn replication pull' if they belong here",
                  link->remote, foreign_key));
}

}  // namespace cairn::object
