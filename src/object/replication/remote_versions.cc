#include "object/replication/remote_versions.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <ranges>
#include <set>
#include <utility>

namespace cairn::object {
namespace {

// By its origin, or by the id that another Cairn has given it.
std::optional<ImportedVersion> known_identity(const RemoteVersion& version) {
  if (version.origin) return version.origin;
  const VersionId id = parse_version(version.entry.version_id).value_or(kNullVersion);
  if (id < kLowestImportedSequence) return std::nullopt;
  return ImportedVersion{.sequence = id, .modified_unix_ns = seconds(version.entry.modified_unix_s).ns};
}

}  // namespace

void RemoteKey::add(remote::ListEntry entry) {
  std::string().swap(entry.key);
  truncated = versions.size() == kMaxRemoteVersions;
  if (!truncated) versions.push_back({.entry = std::move(entry)});
}

Task<Result<RemoteKey>> list_remote_key(const ReplicationLink* link, std::string key) {
  RemoteKey found{.key = key};
  // Most keys have few versions, and may be the prefix of many others.
  for (remote::ListOptions options{.prefix = key, .max_keys = 16};; options.max_keys = 1000) {
    CO_TRY(remote::ListPage page, co_await link->client->list_versions(options, link->call.cancel));
    for (remote::ListEntry& entry : page.entries) {
      if (entry.key != key) co_return found;
      found.add(std::move(entry));
    }
    if (page.cursor.empty() || found.truncated) co_return found;
    options.cursor = std::move(page.cursor);
  }
}

Task<Result<void>> identify(const ReplicationLink* link, std::string key, RemoteVersion* version) {
  if (version->identified || version->entry.is_delete_marker) co_return Result<void>();
  CO_TRY(const remote::ObjectInfo info,
         co_await link->client->head(key, {.version_id = version->entry.version_id}, link->call.cancel));
  version->identified = true;
  if (std::optional<VersionOrigin> origin = VersionOrigin::of_replica(key, info)) {
    version->origin = std::move(origin->version);
    version->digest = std::move(origin->digest);
    version->has_separate_details = origin->details.empty();
    version->had_object_lock = origin->object_lock;
  }
  co_return Result<void>();
}

Task<Result<std::optional<ObjectRecord>>> find_local_version(ReplicationContext* context, std::string bucket,
                                                             std::string key, ImportedVersion version,
                                                             CallContext call) {
  CO_TRY(auto known, co_await context->objects.find_at(bucket, key, version.sequence, call));
  if (known || !version.is_null) co_return known;
  // The bucket may be the one that it came from, where it has no sequence.
  CO_TRY(known, co_await context->objects.find_at(bucket, key, 0, call));
  if (known && known->etag != version.etag) known.reset();
  co_return known;
}

void drop_versions_after(int64_t unix_ns, std::vector<RemoteVersion>& versions) {
  std::deque<RemoteVersion> kept;
  std::set<uint64_t> sequences;
  for (RemoteVersion& version : std::views::reverse(versions)) {
    if (version.origin && version.origin->modified_unix_ns > unix_ns) continue;
    const bool is_first_copy = version.origin && sequences.insert(version.origin->sequence).second;
    const bool arrived_later = version.entry.modified_unix_s > unix_ns / seconds(1).ns;
    if (arrived_later && !is_first_copy) continue;
    // An old version that arrived late must not supersede a marker, whose repetition is dropped.
    const bool is_old = arrived_later && version.origin->sequence < *sequences.rbegin();
    kept.insert(is_old ? kept.end() : kept.begin(), std::move(version));
  }
  versions.resize(kept.size());
  std::ranges::move(kept, versions.begin());
}

std::vector<PlannedImport> plan_imports(const std::vector<RemoteVersion>& versions) {
  std::multiset<uint64_t> later;  // the known sequences that arrived after the version at hand
  for (const RemoteVersion& version : versions) {
    if (const auto known = known_identity(version)) later.insert(known->sequence);
  }
  std::map<uint64_t, PlannedImport, std::greater<>> history;
  uint64_t newest = 0;  // of the known sequences so far
  bool older_arrived_last = false;
  bool superseded_by_copy = false;
  for (const RemoteVersion& version : std::views::reverse(versions)) {
    const remote::ListEntry& entry = version.entry;
    const int64_t modified_unix_ns = seconds(entry.modified_unix_s).ns;
    if (const auto known = known_identity(version)) {
      later.erase(later.find(known->sequence));
      older_arrived_last = known->sequence < newest;
      if (known->sequence > newest) superseded_by_copy = false;
      newest = std::max(newest, known->sequence);
      PlannedImport& planned = history[known->sequence];
      // No edit changes the data. Other data under the same identity must not displace the first, which may be locked.
      if (planned.entry == nullptr || (planned.entry->size == entry.size && planned.version.etag == known->etag)) {
        // A mere repetition changes nothing. It may be a delayed upload, whose tags are outdated too.
        if (planned.entry == nullptr || known->edits > planned.version.edits)
          planned = {&entry, *known, planned.first != nullptr ? planned.first : planned.entry};
        continue;
      }
    }
    // A delete marker, or an object that a client wrote at the remote. It belongs above all that arrived before it.
    uint64_t sequence = history.empty() ? kLowestImportedSequence : history.begin()->first + 1;
    const auto next = later.lower_bound(sequence);
    const bool is_last = later.empty() || *later.rbegin() < newest;
    older_arrived_last = false;
    superseded_by_copy = !is_last && (next == later.end() || *next == sequence);
    if (superseded_by_copy) {
      // The newest version was sent again, as after a delayed marker, or there is no room. It must not become current.
      if (entry.is_delete_marker) continue;
      for (sequence = kLowestImportedSequence; history.contains(sequence) || later.contains(sequence);) ++sequence;
    } else if (const auto time = static_cast<uint64_t>(modified_unix_ns);
               !entry.is_delete_marker && (is_last || time + kMaxRemoteVersions < *next)) {
      // Not a marker: its time is that of its arrival, and would let it hide a version that was never sent.
      sequence = std::max(sequence, time);
    }
    history[sequence] = {&entry, {sequence, entry.version_id == "null", modified_unix_ns}};
  }
  std::vector<PlannedImport> plan;
  plan.reserve(history.size());
  for (auto& [sequence, planned] : history) plan.push_back(std::move(planned));
  if (!plan.empty()) plan.front().ambiguous = older_arrived_last || superseded_by_copy;
  return plan;
}

}  // namespace cairn::object
