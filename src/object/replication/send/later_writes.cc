#include "object/replication/send/later_writes.h"

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "object/replication/checks/edit_history.h"
#include "object/replication/checks/read_back.h"
#include "object/replication/marks.h"

namespace cairn::object {
namespace {

// Only a version that the rules cover will be current at the remote, so only that can supersede a write there.
Task<Result<std::optional<ObjectInfo>>> newest_covered(ReplicationContext* context, const ReplicationLink* link,
                                                       std::string key) {
  for (ListQuery query{.prefix = key, .max_keys = 2, .end_before = key + '\0'};; query.max_keys = 100) {
    CO_TRY(ListResult page, co_await context->store.list_versions(link->name(), query, link->call));
    for (ObjectInfo& version : page.objects) {
      CO_TRY(const auto record, co_await context->objects.find_at(link->name(), key, version.sequence, link->call));
      if (record && replication_rule_for(link->bucket->config, key, *record) != nullptr)
        co_return std::optional(std::move(version));
    }
    if (!page.advance(query)) co_return std::optional<ObjectInfo>();
  }
}

// A client that edits a replica in place keeps its origin and its size. Encryption and parts change the ETag too.
Task<Result<bool>> is_edited_in_place(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                      const RemoteVersion* top, ImportedVersion origin) {
  if (unquoted_etag(top->entry.etag) == origin.etag) co_return false;
  CO_TRY(const auto local, co_await find_local_version(context, link->name(), key, origin, link->call));
  // A copy that is being read back may differ because it is corrupt.
  if (local && !local->delete_marker && !local->replication.needs_read_back &&
      local->encryption.mode != EncryptionMode::customer) {
    const auto compared = co_await compare_with_copy(context, link, {key, local->version()}, &top->entry);
    if (!compared && !is_lasting_failure(compared.error())) co_return compared.error();
    if (compared && *compared != CopyComparison::local_data_lost) co_return *compared == CopyComparison::different;
  }
  // Its first copy may be far down the listing.
  CO_TRY(RemoteKey copies, co_await list_remote_key(link, key));
  std::erase_if(copies.versions, [&](const RemoteVersion& version) { return version.entry.size != top->entry.size; });
  for (RemoteVersion& version : copies.versions) CO_TRY(co_await identify_if_present(link, key, &version));
  std::erase_if(copies.versions, [&](const RemoteVersion& version) {
    return !version.origin || version.origin->sequence != origin.sequence;
  });
  const Result<bool> compared = co_await detect_rewrites(context, link, &copies);
  if (!compared && compared.code() != Errc::corrupt) co_return compared.error();
  co_return !copies.versions.empty() && copies.versions.front().rewritten;
}

// An expiry supersedes no more than the version that has expired.
uint64_t rank_of(const ObjectInfo& info) {
  return info.replication.expired_sequence != 0 ? info.replication.expired_sequence : imported_sequence(info);
}

// Swift's POST renews the date. An object from before versioning has no timed sequence that would keep the first.
int64_t written_unix_ns(const ObjectInfo& info) {
  if (const uint64_t expired = info.replication.expired_sequence; expired != 0) return unix_ns_of_sequence(expired);
  const int64_t first_unix_s = edit_history(info).front().modified_unix_s;
  if (info.sequence < kLowestTimedSequence && first_unix_s < info.modified_unix_ns / seconds(1).ns)
    return seconds(first_unix_s).ns;
  return creation_unix_ns({.sequence = imported_sequence(info), .modified_unix_ns = info.modified_unix_ns});
}

Task<Result<bool>> is_later_write(ReplicationContext* context, const ReplicationLink* link, const RemoteVersion* top,
                                  const ObjectInfo* newest) {
  const int64_t newest_unix_ns = written_unix_ns(*newest);
  // A later version of this cluster's has been deleted here by its id.
  if (top->origin && top->cluster_crc != context->cluster_crc() && top->origin->sequence > rank_of(*newest) &&
      creation_unix_ns(*top->origin) > newest_unix_ns)
    co_return true;
  // A pulled write has only the second of its date, which the client's next one may share.
  if (!top->origin && !newest->delete_marker && seconds(top->entry.modified_unix_s).ns == newest_unix_ns)
    co_return newest->replication.original == 0 ? unquoted_etag(top->entry.etag) != newest->etag
                                                : newest->replication.original != fingerprint(top->entry);
  if (seconds(top->entry.modified_unix_s).ns <= newest_unix_ns || unquoted_etag(top->entry.etag) == newest->etag)
    co_return false;
  if (!top->origin) co_return true;
  co_return co_await is_edited_in_place(context, link, newest->key, top, *top->origin);
}

}  // namespace

Task<Result<void>> require_no_later_write(ReplicationContext* context, const ReplicationLink* link, std::string key) {
  CO_TRY(RemoteKey listed, co_await list_remote_key(link, key, Listed::last_arrivals));
  // Another Cairn puts a version in its old place.
  if (listed.has_cairn_ids()) co_return Result<void>();
  std::erase_if(listed.versions, [](const RemoteVersion& version) { return version.entry.is_delete_marker; });
  CO_TRY(const RemoteVersion* const top, co_await last_arrival(link, &listed));
  if (top == nullptr) co_return Result<void>();
  CO_TRY(const std::optional<ObjectInfo> newest, co_await newest_covered(context, link, key));
  if (!newest) co_return Result<void>();
  CO_TRY(const bool is_later, co_await is_later_write(context, link, top, &*newest));
  if (!is_later) co_return Result<void>();
  co_return Error(Errc::unsupported,
                  "a new copy would hide a later write at the remote; pull the bucket or write the key again, "
                  "and retry");
}

Task<Result<bool>> has_write_after(ReplicationContext* context, const ReplicationLink* link, RemoteKey* key,
                                   const ObjectInfo* marker) {
  const uint64_t sequence = rank_of(*marker);
  const auto is_later = [&](const RemoteVersion& version) {
    if (version.entry.is_delete_marker) return false;
    // Another Cairn puts the marker in its old place.
    const VersionId id = parse_version(version.entry.version_id).value_or(kNullVersion);
    if (id != kNullVersion) return sequence < id && id < marker->sequence;
    return seconds(version.entry.modified_unix_s).ns > unix_ns_of_sequence(sequence);
  };
  if (std::ranges::none_of(key->versions, is_later)) co_return false;
  for (RemoteVersion& version : key->versions) {
    CO_TRY(const bool is_present, co_await identify_if_present(link, key->key, &version));
    // The version that was current is needed to recognize a rewrite of it.
    if (is_present && !version.entry.is_delete_marker && !is_later(version)) break;
  }
  CO_TRY(co_await detect_rewrites(context, link, key));
  co_return std::ranges::any_of(key->versions, [&](const RemoteVersion& version) {
    return is_later(version) && version.identified &&
           (!version.origin || (version.cluster_crc != context->cluster_crc() && version.origin->sequence > sequence));
  });
}

Task<Result<void>> lift_above_expiry(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                     uint64_t sequence) {
  const ListQuery query{.prefix = key, .max_keys = 16, .end_before = key + '\0'};
  CO_TRY(const ListResult page, co_await context->store.list_versions(link->name(), query, link->call));
  const auto concerns_older = [sequence](const ObjectInfo& version) {
    return version.replication.expired_sequence != 0 && version.replication.expired_sequence < sequence;
  };
  const auto first_other = std::ranges::find_if_not(page.objects, concerns_older);
  if (first_other == page.objects.end() || first_other->sequence != sequence) co_return Result<void>();
  // A write may replace a null marker meanwhile.
  const WriteConditions conditions{.check = [&](const ObjectInfo* now) {
    return now != nullptr && concerns_older(*now) ? Result<void>() : Errc::condition_failed;
  }};
  for (const ObjectInfo& marker : std::span(page.objects.begin(), first_other)) {
    const auto removed = co_await context->store.remove(link->name(), {key, marker.version}, conditions, link->call);
    if (!removed && removed.code() != Errc::condition_failed) co_return removed.error();
  }
  co_return Result<void>();
}

}  // namespace cairn::object
