// The part of Objects that takes in versions from other buckets, and changes the replication state of its own.
#include <algorithm>
#include <array>
#include <utility>

#include "base/bounded_clock.h"
#include "object/events.h"
#include "object/index/objects.h"
#include "object/keys.h"
#include "object/replication/checks/edit_history.h"
#include "object/replication/marks.h"
#include "object/replication/version_origin.h"
#include "object/versions/object_lock.h"

namespace cairn::object {
namespace {

// A replica from the future would stay current above all later ones, which lifecycle rules would then expire.
Result<void> check_replica_date(const ImportedVersion& version, int64_t now_unix_ns) {
  const int64_t limit = now_unix_ns + kMaxReplicaClockLead.ns;
  if (version.modified_unix_ns <= limit && std::cmp_less_equal(version.sequence, limit)) return {};
  return Error(Errc::invalid_argument,
               "The replica's time or version id is more than a day ahead. Check the clocks of both clusters. "
               "If they are right, the key has kept a wrong date: save the versions that you need and verify them, "
               "then delete all versions and delete "
               "markers of its key at the source by their ids, and write it again.");
}

// The source's, which a copy in other parts could not yield. It ends up in headers, so it must be well-formed.
std::optional<Checksum> checksum_of_source(std::string_view key, const ObjectRecord& replica) {
  remote::ObjectInfo object{.size = replica.data.size};
  object.headers.emplace(kReplicaOriginHeader, replica.replication.origin);
  const std::optional<VersionOrigin> origin = VersionOrigin::of_replica(key, object);
  if (!origin) return std::nullopt;
  std::optional<Checksum> checksum = origin->parse_details().value_or(VersionDetails()).checksum;
  constexpr std::array<std::string_view, 5> kAlgorithms{"CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"};
  const auto is_printable = [](char c) { return c > ' ' && c <= '~'; };
  if (!checksum || std::ranges::count(kAlgorithms, checksum->algorithm) == 0 ||
      !std::ranges::all_of(checksum->value, is_printable))
    return std::nullopt;
  return checksum;
}

// A source that has been taken over must not weaken a lock, nor change the metadata that it protects.
void adopt_edits(ObjectRecord& replica, const ObjectRecord& sent, int64_t now_unix_ns) {
  replica.replication.edits = sent.replication.edits;
  replica.replication.origin = sent.replication.origin;
  if (!check_may_remove(replica.attributes, false, now_unix_ns)) return;
  replica.modified_unix_ns = std::max(replica.modified_unix_ns, sent.modified_unix_ns);
  replica.attributes.content_type = sent.attributes.content_type;
  replica.attributes.headers = sent.attributes.headers;
  replica.attributes.user_metadata = sent.attributes.user_metadata;
}

}  // namespace

Task<Result<KeyState>> Objects::read_at(Buckets::Ref& ref, std::string key, uint64_t sequence, CallContext context) {
  for (const ObjectName name(std::move(key));;) {
    CO_TRY(KeyState state, co_await read(ref, name, context));
    CO_TRY(co_await state.retarget(sequence, context));
    if (state.target() != nullptr) co_return state;
    const Buckets::Ref known = ref;
    CO_TRY(co_await router_.relocate(name.key, ref, context));
    if (ref.reads_like(known)) co_return state;
  }
}

Task<Result<std::optional<ObjectRecord>>> Objects::find_at(std::string bucket, std::string key, uint64_t sequence,
                                                           CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  CO_TRY(const KeyState state, co_await read_at(ref, std::move(key), sequence, context));
  co_return state.target() != nullptr ? std::optional(*state.target()) : std::nullopt;
}

Task<Result<void>> Objects::edit_marks(std::string bucket, std::string key, uint64_t sequence, MarkEdit edit,
                                       CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    CO_TRY(const KeyState state, co_await read_at(ref, key, sequence, context));
    std::optional<ObjectRecord> record;
    if (state.target() != nullptr) record = *state.target();
    Change change;
    edit(change.commit, ref, record ? &*record : nullptr);
    if (change.commit.empty()) co_return Result<void>{};
    if (record) change.usage = state.rewrite_target(change.commit, *record);
    // Lifecycle rules wait for it.
    change.commit.set_frees_space();
    CO_TRY(const bool done, co_await run_or_clear_way(ref, key, std::move(change), attempt, budget, context));
    if (done) co_return Result<void>{};
  }
  co_return Error(Errc::busy, "too many concurrent changes to the object; try again later");
}

Result<bool> Objects::plan_import(Change& change, const Buckets::Ref& ref, const KeyState& state, ObjectRecord& record,
                                  std::string_view key, const ImportedVersion& imported) const {
  const BucketConfig& config = ref.config();
  if (config.versioning == Versioning::off)
    return Error(Errc::invalid_argument, "A bucket needs versioning to take replicas.");
  record.sequence = imported.sequence;
  record.versioned = !imported.is_null;
  record.modified_unix_ns = imported.modified_unix_ns;
  record.replication.edits = imported.edits;
  record.replication.original = imported.original;
  // It may have been sent in other parts than it was written in. Without parts, the ETag must verify the data.
  if (record.part_count > 0 && !imported.etag.empty()) record.etag = imported.etag;
  if (imported.pulled_from.empty()) {
    record.replication.state = ReplicationState::replica;
    change.commit.put(keys::space_prefix(keys::kHasReplicas, ref.id), "");
    record.replication.received_unix_ns = latest_unix_ns(core_.wall);
    TRY(check_replica_date(imported, record.replication.received_unix_ns));
    if (auto origin = record.attributes.user_metadata.extract(std::string(kOriginMetadata)))
      record.replication.origin = std::move(origin.mapped());
    if (auto checksum = checksum_of_source(key, record)) record.checksum = std::move(checksum);
  } else {
    const bool is_there =
        imported.pulled_from == config.replication.remote && imported.pulled_at_scan == config.replication.scan;
    record.replication.state = is_there ? ReplicationState::completed : first_replication_state(config, key, record);
    remember_state(record);
  }
  if (state.target() == nullptr) {
    if (imported.sequence == 0) return Error(Errc::busy, "the version was deleted during its repair");
    change.usage = state.insert(change.commit, record);
    return true;
  }
  ObjectRecord kept = *state.target();
  const bool is_unsent =
      kept.replication.state == ReplicationState::pending || kept.replication.state == ReplicationState::failed;
  if (is_unsent && imported.pulled_from.empty())
    return Error(Errc::invalid_argument, "A bucket can't replicate to itself.");
  if (kept.delete_marker != record.delete_marker || kept.data.size != record.data.size || kept.etag != record.etag)
    return Error(Errc::invalid_argument, "The key has a version with this id and other content.");
  // A pull downloads a version that the bucket has when its data is lost. Only the data is replaced.
  if (!imported.pulled_from.empty() && !record.delete_marker) {
    ASSERT(record.data.id != kept.data.id);
    record.versioned = kept.versioned;
    kept.data = record.data;
    kept.hold = record.hold;
    kept.part_count = record.part_count;
    kept.upload = record.upload;
    kept.beside_crc = record.beside_crc;
    kept.encryption = record.encryption;
    kept.attributes.storage_class = record.attributes.storage_class;
    change.usage = state.move_target(change.commit, kept);
    return true;  // the new data must be stored
  }
  // A client wrote it here, and the sender has pulled and edited it. Only a replica can keep the origin.
  if (kept.replication.state != ReplicationState::replica && imported.pulled_from.empty() && imported.edits > 0) {
    if (kept.replication.state != ReplicationState::none)
      return Error(
          Errc::invalid_argument,
          "The destination replicates this version itself, so it takes no edit of it. Replicate to an unused prefix.");
    kept.replication = {.state = ReplicationState::replica, .received_unix_ns = kept.modified_unix_ns};
  }
  if (kept.replication.state == ReplicationState::replica && imported.pulled_from.empty() &&
      imported.edits > kept.replication.edits)
    adopt_edits(kept, record, earliest_unix_ns(core_.wall));
  change.usage = state.rewrite_target(change.commit, kept);
  ASSERT(record.delete_marker || record.data.id != kept.data.id);
  state.drop(change.commit, record);
  record.versioned = kept.versioned;
  return false;
}

Task<Result<Removed>> Objects::import_marker(std::string bucket, std::string key, ImportedVersion imported,
                                             CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    CO_TRY(const KeyState state, co_await read_at(ref, key, imported.sequence, context));
    ObjectRecord marker{.delete_marker = true};
    Change change;
    CO_TRY(const bool is_new, plan_import(change, ref, state, marker, key, imported));
    const Removed removed{.version = marker.version(), .delete_marker = true};
    if (!is_new) co_return removed;
    if (imported.pulled_from.empty())
      add_events(change.commit, core_, *ref.state->bucket,
                 {.kind = EventKind::marker_created, .key = key, .version = marker.version()}, context.origin);
    CO_TRY(const bool done, co_await run_or_clear_way(ref, key, std::move(change), attempt, budget, context));
    if (done) co_return removed;
  }
  co_return Error(Errc::busy, "too many concurrent changes to the object; try again later");
}

}  // namespace cairn::object
