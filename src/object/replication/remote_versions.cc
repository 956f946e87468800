#include "object/replication/remote_versions.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <ranges>
#include <set>
#include <string_view>
#include <utility>

#include "base/sha256.h"
#include "object/replication/remote_reads.h"

namespace cairn::object {
namespace {

// None: `one` is corrupt.
Task<Result<std::optional<bool>>> have_same_data(ReplicationContext* context, const ReplicationLink* link,
                                                 std::string key, const remote::ListEntry* one,
                                                 const remote::ListEntry* other) {
  const uint64_t window = std::min(one->size, context->options.buffer_bytes / 8);
  BufferShare share(*context, *link);
  CO_TRY(co_await share.take(2 * window));
  for (remote::GetOptions range{.length = window}; range.offset < one->size; range.offset += window) {
    range.version_id = one->version_id;
    const Result<remote::GetResult> expected = co_await read_remote_range(context, link, key, range);
    if (expected.code() == Errc::corrupt) co_return std::optional<bool>();
    if (!expected) co_return expected.error();
    range.version_id = other->version_id;
    CO_TRY(const remote::GetResult got, co_await read_remote_range(context, link, key, range));
    if (got.body != expected->body) co_return std::optional(false);
  }
  co_return std::optional(true);
}

// By its origin, or by the id that another Cairn has given it.
std::optional<ImportedVersion> known_identity(const RemoteVersion& version) {
  if (version.origin) return version.origin;
  const VersionId id = parse_version(version.entry.version_id).value_or(kNullVersion);
  if (id < kLowestImportedSequence) return std::nullopt;
  return ImportedVersion{.sequence = id, .modified_unix_ns = seconds(version.entry.modified_unix_s).ns};
}

// A POST changes the date, but not the sequence, also of a pulled object from before versioning.
bool is_made_after(const ImportedVersion& version, int64_t unix_ns) {
  return creation_unix_ns(version) > unix_ns && (version.edits == 0 || unix_ns_of_sequence(version.sequence) > unix_ns);
}

// Listings have whole seconds. In doubt a delete marker is later, so that no deletion is kept without its replacement.
bool is_listed_after(const RemoteVersion& version, int64_t unix_ns) {
  const int64_t unix_s = unix_ns / seconds(1).ns;
  const int64_t listed_unix_s = version.origin ? version.entry.modified_unix_s : written_unix_s(version.entry);
  if (version.origin || listed_unix_s != unix_s) return listed_unix_s > unix_s;
  if (const auto known = known_identity(version)) return unix_ns_of_sequence(known->sequence) > unix_ns;
  return version.entry.is_delete_marker || seconds(unix_s).ns == unix_ns;
}

}  // namespace

int64_t creation_unix_ns(const ImportedVersion& version) {
  if (version.sequence < kLowestTimedSequence) return version.modified_unix_ns;
  return std::min(version.modified_unix_ns, static_cast<int64_t>(version.sequence));
}

int64_t written_unix_s(const remote::ListEntry& entry) {
  const VersionId id = parse_version(entry.version_id).value_or(kNullVersion);
  if (entry.is_delete_marker || id == kNullVersion || id < kLowestTimedSequence) return entry.modified_unix_s;
  const int64_t id_unix_s = unix_ns_of_sequence(id) / seconds(1).ns;
  // A write's date may be in the second after its id's.
  return entry.modified_unix_s > id_unix_s + 1 ? id_unix_s : entry.modified_unix_s;
}

uint64_t fingerprint(const remote::ListEntry& entry) {
  // A null version is replaced under the same id.
  const std::string_view etag = entry.version_id == "null" ? entry.etag : std::string_view();
  const Sha256 hash = sha256(fmt::format("{} {} {}", entry.modified_unix_s, entry.version_id, etag));
  uint64_t value = 0;
  // cairn-allow(memcpy): the start of a hash
  std::memcpy(&value, hash.data(), sizeof value);
  return std::max<uint64_t>(value, 1);
}

void RemoteKey::add(remote::ListEntry entry) {
  std::string().swap(entry.key);
  truncated = versions.size() == kMaxRemoteVersions;
  if (!truncated) versions.push_back({.entry = std::move(entry)});
}

bool RemoteKey::has_cairn_ids() const {
  return std::ranges::any_of(versions, [](const RemoteVersion& version) {
    return parse_version(version.entry.version_id).value_or(kNullVersion) != kNullVersion;
  });
}

Task<Result<RemoteKey>> list_remote_key(const ReplicationLink* link, std::string key, Listed listed) {
  RemoteKey found{.key = key};
  const auto is_object = [](const RemoteVersion& version) { return !version.entry.is_delete_marker; };
  // Most keys have few versions, and may be the prefix of many others.
  for (remote::ListOptions options{.prefix = key, .max_keys = 16};; options.max_keys = 1000) {
    CO_TRY(remote::ListPage page, co_await link->client->list_versions(options, link->call.cancel));
    for (remote::ListEntry& entry : page.entries) {
      if (entry.key != key) co_return found;
      found.add(std::move(entry));
    }
    if (page.cursor.empty() || found.truncated ||
        (listed == Listed::last_arrivals && std::ranges::any_of(found.versions, is_object)))
      co_return found;
    options.cursor = std::move(page.cursor);
  }
}

Task<Result<void>> identify(const ReplicationLink* link, std::string key, RemoteVersion* version) {
  if (version->identified || version->entry.is_delete_marker) co_return Result<void>();
  CO_TRY(const remote::ObjectInfo info, co_await head_remote_version(link, key, version->entry.version_id));
  version->identified = true;
  if (const auto status = info.headers.find("x-amz-replication-status"); status != info.headers.end())
    version->is_unsent = status->second == "PENDING" || status->second == "FAILED";
  if (std::optional<VersionOrigin> origin = VersionOrigin::of_replica(key, info)) {
    version->origin = std::move(origin->version);
    version->digest = std::move(origin->digest);
    version->cluster_crc = origin->cluster_crc;
    version->has_separate_details = origin->details.empty();
    version->had_object_lock = origin->object_lock;
  }
  co_return Result<void>();
}

Task<Result<bool>> identify_if_present(const ReplicationLink* link, std::string key, RemoteVersion* version) {
  const Result<void> known = co_await identify(link, std::move(key), version);
  if (known.code() == Errc::not_found) co_return false;
  CO_TRY(known);
  co_return true;
}

Task<Result<const RemoteVersion*>> last_arrival(const ReplicationLink* link, RemoteKey* key) {
  for (RemoteVersion& version : key->versions) {
    CO_TRY(const bool is_present, co_await identify_if_present(link, key->key, &version));
    if (is_present) co_return &version;
  }
  co_return nullptr;
}

Task<Result<bool>> detect_rewrites(ReplicationContext* context, const ReplicationLink* link, RemoteKey* key) {
  bool compared_all = true;
  Result<void> readable;
  // By sequence and edits: a client keeps both, whereas the source counts the copy that replaces a corrupt one.
  std::map<std::pair<uint64_t, uint32_t>, const remote::ListEntry*> first_copies;
  for (RemoteVersion& version : std::views::reverse(key->versions)) {
    if (!version.origin) continue;
    const std::pair identity(version.origin->sequence, version.origin->edits);
    const remote::ListEntry*& first = first_copies.emplace(identity, &version.entry).first->second;
    if (first->etag == version.entry.etag || first->size != version.entry.size) continue;
    // Encryption or other parts give the same data another ETag.
    const auto same = co_await have_same_data(context, link, key->key, first, &version.entry);
    if (!same && same.code() != Errc::not_found && !is_lasting_failure(same.error())) co_return same.error();
    if (same.code() == Errc::corrupt) readable = same.error();
    const std::optional<bool> is_same = same.value_or(std::nullopt);
    // This copy takes the place of a corrupt first one, and a pull verifies it against the origin's ETag.
    if (same && !is_same) first = &version.entry;
    compared_all &= is_same.has_value();
    version.rewritten = !is_same.value_or(true);
    if (version.rewritten) version.origin.reset();
  }
  CO_TRY(readable);
  co_return compared_all;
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

bool outranks_from_future(const ImportedVersion& remote, const ObjectInfo& newest, int64_t now_unix_ns) {
  return remote.sequence > imported_sequence(newest) && std::cmp_greater(remote.sequence, now_unix_ns + seconds(60).ns);
}

void reject_disproved_origins(std::vector<RemoteVersion>& versions) {
  constexpr int64_t kAgreedSeconds = 900;
  std::set<uint64_t> not_ahead;  // among the later arrivals, which may have waited for any time
  for (RemoteVersion& version : versions) {
    if (!version.origin) continue;
    const uint64_t sequence = version.origin->sequence;
    const int64_t lead_s = static_cast<int64_t>(sequence) / seconds(1).ns - version.entry.modified_unix_s;
    if (lead_s <= kAgreedSeconds) not_ahead.insert(sequence);
    if (lead_s <= kMaxReplicaClockLead.ns / seconds(1).ns) continue;
    // A version that was made before this one arrived proves nothing.
    const int64_t earliest_unix_s = std::max<int64_t>(version.entry.modified_unix_s - kAgreedSeconds, 0);
    const auto witness = not_ahead.lower_bound(static_cast<uint64_t>(seconds(earliest_unix_s).ns));
    if (witness != not_ahead.end() && *witness < sequence) version.origin.reset();
  }
}

std::vector<RemoteVersion> drop_versions_after(int64_t unix_ns, std::vector<RemoteVersion>& versions) {
  std::deque<RemoteVersion> kept;
  std::vector<RemoteVersion> dropped;
  std::set<uint64_t> sequences;
  for (RemoteVersion& version : std::views::reverse(versions)) {
    // A copy with later edits may be the only one.
    if (version.origin && version.origin->modified_unix_ns > unix_ns &&
        (is_made_after(*version.origin, unix_ns) || sequences.contains(version.origin->sequence))) {
      dropped.push_back(std::move(version));
      continue;
    }
    const bool is_first_copy = version.origin && sequences.insert(version.origin->sequence).second;
    const bool arrived_later = is_listed_after(version, unix_ns);
    if (arrived_later && !is_first_copy) {
      // Unlike other edits, a POST has a date. It ranks with the copy that it edits.
      const auto edited = std::ranges::find_if(kept, [&](const RemoteVersion& copy) {
        return version.origin && copy.origin && copy.origin->sequence == version.origin->sequence;
      });
      if (edited != kept.end() && version.origin->modified_unix_ns > edited->origin->modified_unix_ns) {
        kept.insert(edited, std::move(version));
      } else {
        dropped.push_back(std::move(version));
      }
      continue;
    }
    // An old version that arrived late must not supersede a marker, whose repetition is dropped.
    const bool is_old = arrived_later && version.origin->sequence < *sequences.rbegin();
    kept.insert(is_old ? kept.end() : kept.begin(), std::move(version));
  }
  versions.resize(kept.size());
  std::ranges::move(kept, versions.begin());
  return dropped;
}

void add_later_copies(const std::vector<RemoteVersion>& dropped, std::vector<PlannedImport>& plan) {
  for (const RemoteVersion& version : dropped) {
    if (!version.origin) continue;
    const auto planned = std::ranges::lower_bound(plan, version.origin->sequence, std::greater<>(),
                                                  [](const PlannedImport& each) { return each.version.sequence; });
    if (planned != plan.end() && !planned->copies.empty() && planned->version.sequence == version.origin->sequence &&
        planned->version.etag == version.origin->etag && planned->entry->size == version.entry.size)
      planned->copies.push_back(&version.entry);
  }
}

std::vector<PlannedImport> plan_imports(const std::vector<RemoteVersion>& versions) {
  std::multiset<uint64_t> later;  // the known sequences that arrived after the version at hand
  struct Copy {
    uint32_t edits;
    std::string_view etag;
    std::string origin_etag;
  };
  std::map<uint64_t, Copy> last_copies;
  for (const RemoteVersion& version : versions) {
    const auto known = known_identity(version);
    if (!known) continue;
    later.insert(known->sequence);
    last_copies.emplace(known->sequence, Copy{known->edits, version.entry.etag, known->etag});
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
        if (planned.entry == nullptr || known->edits > planned.version.edits) {
          const uint64_t original = planned.version.original;
          planned = {.entry = &entry,
                     .version = *known,
                     .first = planned.first != nullptr ? planned.first : planned.entry,
                     .copies = std::move(planned.copies)};
          planned.version.original = original;
        }
        planned.copies.push_back(&entry);
        continue;
      }
    }
    // A delete marker, or an object that a client wrote at the remote. It belongs above all that arrived before it.
    uint64_t sequence = history.empty() ? kLowestImportedSequence : history.begin()->first + 1;
    const auto next = later.lower_bound(sequence);
    const bool is_last = later.empty() || *later.rbegin() < newest;
    older_arrived_last = false;
    const auto time = static_cast<uint64_t>(modified_unix_ns);
    // It has been pulled, edited and sent again, so it is that version's first copy.
    if (const uint64_t own = std::max(sequence, time); !entry.is_delete_marker && later.contains(own)) {
      if (const Copy& copy = last_copies.at(own); copy.edits > 0 && copy.origin_etag == unquoted_etag(entry.etag)) {
        history[own] = {.entry = &entry,
                        .version = {.sequence = own,
                                    .modified_unix_ns = modified_unix_ns,
                                    .etag = copy.origin_etag,
                                    .original = fingerprint(entry)},
                        .copies = {&entry}};
        newest = own;
        continue;
      }
    }
    // A version or edit that was pending during an outage arrives after what clients have written meanwhile.
    const auto delayed = later.upper_bound(std::max(newest, kLowestTimedSequence));
    const bool precedes_backlog =
        (delayed != later.end() && *delayed < time) ||
        (later.contains(newest) && last_copies.at(newest).edits > history.at(newest).version.edits);
    bool overtaken = !entry.is_delete_marker && precedes_backlog;
    if (const uint64_t own = std::max(sequence, time); overtaken && later.contains(own)) {
      // It has been pulled and sent again.
      if (last_copies.at(own).etag == entry.etag) continue;
      overtaken = false;
    }
    superseded_by_copy = !overtaken && !is_last && (next == later.end() || *next == sequence);
    if (superseded_by_copy) {
      // The newest version was sent again, as after a delayed marker, or there is no room. It must not become current.
      if (entry.is_delete_marker) continue;
      for (sequence = kLowestImportedSequence; history.contains(sequence) || later.contains(sequence);) ++sequence;
    } else if (!entry.is_delete_marker && (overtaken || is_last || time < *next)) {
      // Not a marker: its time is that of its arrival, and would let it hide a version that was never sent.
      sequence = std::max(sequence, time);
    }
    history[sequence] = {.entry = &entry,
                         .version = {.sequence = sequence,
                                     .is_null = entry.version_id == "null",
                                     .modified_unix_ns = modified_unix_ns,
                                     .original = fingerprint(entry)},
                         .rewritten = version.rewritten,
                         .overtaken = overtaken};
  }
  std::vector<PlannedImport> plan;
  plan.reserve(history.size());
  for (auto& [sequence, planned] : history) plan.push_back(std::move(planned));
  if (!plan.empty()) plan.front().ambiguous = older_arrived_last || superseded_by_copy || plan.front().overtaken;
  return plan;
}

}  // namespace cairn::object
