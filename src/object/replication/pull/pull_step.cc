#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "base/log.h"
#include "base/printable.h"
#include "object/keys.h"
#include "object/replication/checks/edit_conflicts.h"
#include "object/replication/checks/read_back.h"
#include "object/replication/job_steps.h"
#include "object/replication/pull/originals.h"
#include "object/replication/pull/replica_download.h"
#include "object/replication/send/later_writes.h"
#include "object/replication/send/nested_keys.h"

namespace cairn::object {
namespace {

constexpr uint32_t kPulledPerStep = 256;
// So that progress is stored and shown also among large objects.
constexpr uint64_t kPulledBytesPerStep = uint64_t{1} << 30;
constexpr size_t kKeysPulledAtOnce = 16;

bool has_later_copy(const RemoteKey& key, const RemoteVersion& copy) {
  return std::any_of(key.versions.data(), &copy, [&](const RemoteVersion& later) {
    return later.origin && copy.origin && later.origin->sequence == copy.origin->sequence;
  });
}

bool is_same_content(const ObjectRecord& local, const PlannedImport& planned) {
  return local.delete_marker == planned.entry->is_delete_marker && local.data.size == planned.entry->size &&
         (planned.version.etag.empty() || planned.version.etag == local.etag);
}

// Whether a Swift POST at either site has replaced the planned copy's metadata after that date, if there is one.
bool is_posted_after(const PlannedImport& planned, int64_t unix_ns) {
  if (unix_ns == 0 || planned.entry->is_delete_marker) return false;
  const int64_t sent_unix_ns = planned.version.modified_unix_ns;
  if (planned.version.edits > 0 && sent_unix_ns > unix_ns) return true;
  const remote::ListEntry& entry = *planned.entry;
  const int64_t first_unix_s = entry.received_unix_s != 0 ? sent_unix_ns / seconds(1).ns : written_unix_s(entry);
  return entry.modified_unix_s > std::max(unix_ns / seconds(1).ns, first_unix_s);
}

// Whether a copy that arrived after that date may have an edit from before it, which the planned one lacks. Only the
// last POST has a date.
bool may_have_earlier_edit(const RemoteVersion& late, const PlannedImport& planned, int64_t unix_ns) {
  if (!late.origin) return false;
  // A POST gives an object from before versioning another sequence.
  const bool both_unversioned = std::max(late.origin->sequence, planned.version.sequence) < kLowestTimedSequence;
  if (late.origin->sequence != planned.version.sequence && !both_unversioned) return false;
  return late.origin->edits > planned.version.edits + (late.origin->modified_unix_ns > unix_ns ? 1 : 0);
}

class PullStep {
 public:
  PullStep(ReplicationContext& context, ReplicationLink link, ReplicationJob job)
      : context_(context), link_(std::move(link)), job_(std::move(job)) {}

  Task<Result<ReplicationJob>> run() {
    if (job_.key.empty()) job_.loss_epoch = context_.last_loss();
    CO_TRY(co_await list());
    Scope pullers(context_.core.loop);
    for (size_t i = 0; i < kKeysPulledAtOnce; ++i) pullers.spawn(&PullStep::pull_keys, this);
    co_await pullers.join();
    CO_TRY(outcome_);
    co_await request_read_back(&context_, link_.remote, {unverified_keys_.begin(), unverified_keys_.end()});
    if (job_.progress.finished) CO_TRY(co_await check_listing());
    if (!keys_.empty()) job_.key = keys_.back().key;
    if (context_.last_loss() > job_.loss_epoch) {
      LOG(warn, "bucket {}: the cluster has lost data, so the pull checks all versions again", link_.name());
      job_.key.clear();
      job_.cursor.clear();
      job_.progress = PullProgress{.remote = link_.remote, .limits = job_.progress.limits};
    }
    co_return job_;
  }

 private:
  // Whole keys only. It follows the server's cursors, because MinIO may end a listing early that starts after a key.
  Task<Result<void>> list() {
    uint64_t versions = 0;
    uint64_t bytes = 0;
    const int64_t as_of_unix_ns = job_.progress.limits.as_of_unix_ns;
    for (;;) {
      const remote::ListOptions options{.cursor = job_.cursor};
      CO_TRY(remote::ListPage page, co_await link_.client->list_versions(options, link_.call.cancel));
      for (remote::ListEntry& entry : page.entries) {
        if (entry.key.empty() || (keys_.empty() && entry.key <= job_.key)) continue;
        if (keys_.empty() || keys_.back().key != entry.key) {
          if (versions >= kPulledPerStep || bytes >= kPulledBytesPerStep) co_return Result<void>();
          keys_.push_back({.key = entry.key});
        }
        ++versions;
        if (is_reserved_remote_key(entry.key)) continue;
        const int64_t arrived_unix_s = entry.received_unix_s != 0 ? entry.received_unix_s : written_unix_s(entry);
        if (as_of_unix_ns != 0 && arrived_unix_s > as_of_unix_ns / seconds(1).ns) continue;
        bytes += entry.size;
        keys_.back().add(std::move(entry));
      }
      job_.progress.finished = page.cursor.empty();
      if (job_.progress.finished) co_return Result<void>();
      job_.cursor = std::move(page.cursor);
    }
  }

  Task<Result<void>> check_listing() {
    const Result<void> complete = co_await require_prefix_unused(&link_);
    if (complete || !is_lasting_failure(complete.error())) co_return complete;
    note_failure(link_.prefix, describe_failure(complete.error()));
    co_return Result<void>();
  }

  Task<void> pull_keys() {
    while (outcome_ && next_ < keys_.size()) {
      RemoteKey* const key = &keys_[next_++];
      Result<void> pulled = co_await context_.key_slots.take(1, link_.call.cancel);
      if (pulled) {
        pulled = co_await pull_key(key);
        context_.key_slots.give();
      }
      if (!pulled) outcome_ = std::move(pulled);
    }
  }

  // Leaves the versions that can be imported. A later pull can't undo an import, so none may depend on a version that
  // may become readable again.
  Task<Result<void>> identify_versions(RemoteKey* key) {
    std::vector<RemoteVersion> usable;
    bool lacks_later = false;
    std::set<uint64_t> denied_sizes;
    for (RemoteVersion& version : key->versions) {
      const Result<void> known = co_await identify(&link_, key->key, &version);
      if (known) {
        // An unreadable one may be the copy that has undone a marker without an origin, or that has a version's edits.
        const bool has_cairn_id = parse_version(version.entry.version_id).value_or(kNullVersion) != kNullVersion;
        const bool in_doubt = version.entry.is_delete_marker ? lacks_later : denied_sizes.contains(version.entry.size);
        if (has_cairn_id || !in_doubt) {
          usable.push_back(std::move(version));
        } else {
          note_failure(key->key, "a later version that can't be read may supersede it");
        }
        continue;
      }
      if (known.code() != Errc::not_found && !is_lasting_failure(known.error())) co_return known;
      if (known.code() == Errc::corrupt) {
        note_failure(key->key, "none of its versions is pulled: " + describe_failure(known.error()));
        usable.clear();
        break;
      }
      note_failure(key->key, describe_failure(known.error()));
      lacks_later = true;
      if (known.code() == Errc::permission_denied) denied_sizes.insert(version.entry.size);
    }
    key->versions = std::move(usable);
    co_return Result<void>();
  }

  Task<Result<void>> pull_key(RemoteKey* key) {
    if (key->truncated) note_failure(key->key, fmt::format("only its last {} versions are pulled", kMaxRemoteVersions));
    CO_TRY(co_await identify_versions(key));
    reject_future_dates(*key);
    CO_TRY(const bool first_copies_match, co_await check_first_copies(key));
    const Result<bool> compared = co_await detect_rewrites(&context_, &link_, key);
    if (!compared && compared.code() != Errc::corrupt) co_return compared.error();
    if (!compared) note_failure(key->key, describe_failure(compared.error()));
    const bool compared_all = compared.value_or(false) && first_copies_match;
    if (!compared_all) note_ambiguity(key->key);
    std::vector<RemoteVersion> dropped;
    if (const int64_t limit = job_.progress.limits.before_unix_ns; limit != 0)
      dropped = drop_versions_after(limit, key->versions);
    std::vector<PlannedImport> plan = plan_imports(key->versions);
    add_later_copies(dropped, plan);
    CO_TRY(co_await match_own_markers(key->key, &plan));
    const Result<bool> placed_all = co_await place_originals(&context_, &link_, key->key, &plan);
    if (!placed_all && !is_lasting_failure(placed_all.error())) co_return placed_all.error();
    if (!placed_all) {
      note_failure(key->key, "none of its versions is pulled: " + describe_failure(placed_all.error()));
      co_return Result<void>();
    }
    if (!*placed_all) note_ambiguity(key->key);
    // The newest first, so that clients never see an older one as current.
    for (PlannedImport& planned : plan) {
      if (planned.ambiguous && compared_all) note_ambiguity(key->key);
      planned.version.pulled_from = link_.remote;
      if (const ReplicationConfig& config = link_.bucket->config.replication; config.remote == link_.remote)
        planned.version.pulled_at_scan = config.scan;
      const PullLimits& limits = job_.progress.limits;
      const bool posted_later =
          is_posted_after(planned, limits.before_unix_ns) || is_posted_after(planned, limits.as_of_unix_ns);
      planned.edited_later = report_late_edits(key->key, planned, dropped) || posted_later;
      const Result<void> pulled = co_await pull_version(key->key, &planned);
      if (pulled) {
        if (!planned.entry->is_delete_marker) CO_TRY(co_await renew_marker(key->key, plan.data()));
        // Also for a known version, since the pull may have stopped just after its import.
        if (&planned == plan.data() && !planned.entry->is_delete_marker)
          CO_TRY(co_await lift_above_expiry(&context_, &link_, key->key, planned.version.sequence));
        // With the metadata, a POST replaces the manifest of a large object, and so its contents.
        if (posted_later)
          note_failure(key->key,
                       "it has the metadata of a Swift POST after that date, because the remote has no earlier copy; "
                       "check the object");
        ++job_.progress.versions;
        job_.progress.bytes += planned.entry->size;
        if (planned.overtaken && planned.ambiguous) CO_TRY(co_await send_again(key->key, planned.version.sequence));
      } else if (is_lasting_failure(pulled.error())) {
        note_failure(key->key, describe_failure(pulled.error()));
      } else {
        co_return Error(pulled.code(), fmt::format("'{}': {}", key->key, describe_failure(pulled.error())));
      }
    }
    if (plan.empty()) co_return Result<void>();
    CO_TRY(co_await check_crossed_upload(key, plan.front().version.sequence));
    if (plan.front().entry->is_delete_marker) co_return co_await check_deletion(key->key);
    co_return Result<void>();
  }

  // After each import below it: a lifecycle rule may have removed the marker while it was the key's only version.
  Task<Result<void>> renew_marker(std::string key, const PlannedImport* newest) {
    if (!newest->entry->is_delete_marker) co_return Result<void>();
    const Result<void> pulled = co_await pull_version(std::move(key), newest);
    co_return pulled || is_lasting_failure(pulled.error()) ? Result<void>() : pulled;
  }

  // The bucket's sender may have uploaded an older version between the listing and the import. It looks for an import
  // after each upload, as this looks for an upload after the import, so one of the two sees the other.
  Task<Result<void>> check_crossed_upload(const RemoteKey* key, uint64_t newest) {
    if (link_.remote != link_.bucket->config.replication.remote || key->key.size() > keys::kMaxObjectKey ||
        key->has_cairn_ids())
      co_return Result<void>();
    if (const RemoteVersion& last = key->versions.front(); last.origin && last.cluster_crc == context_.cluster_crc()) {
      // The step may have stopped between the import of a marker and this check.
      CO_TRY(const auto local, co_await newest_local(key->key));
      if (local && local->delete_marker && local->replication.original != 0 && local->sequence > last.origin->sequence)
        CO_TRY(co_await send_again(key->key, local->sequence));
      co_return Result<void>();
    }
    const Result<remote::ObjectInfo> current = co_await link_.client->head(key->key, {}, link_.call.cancel);
    if (!current && current.code() != Errc::not_found && !is_lasting_failure(current.error()))
      co_return current.error();
    const auto is_current = [&](const RemoteVersion& listed) { return listed.entry.version_id == current->version_id; };
    if (!current || std::ranges::any_of(key->versions, is_current)) co_return Result<void>();
    const std::optional<VersionOrigin> origin = VersionOrigin::of_replica(key->key, *current);
    if (!origin || origin->version.sequence >= newest) co_return Result<void>();
    co_return co_await send_again(key->key, newest);
  }

  Task<Result<std::optional<ObjectInfo>>> newest_local(std::string key) {
    const ListQuery query{.prefix = key, .max_keys = 1, .end_before = key + '\0'};
    CO_TRY(ListResult page, co_await context_.store.list_versions(link_.name(), query, link_.call));
    co_return page.objects.empty() ? std::nullopt : std::optional(std::move(page.objects.front()));
  }

  // Without the versions below it, a marker of another server has no place among the bucket's.
  Task<Result<void>> check_deletion(std::string key) {
    if (key.size() > keys::kMaxObjectKey) co_return Result<void>();
    CO_TRY(const auto local, co_await newest_local(key));
    if (!local || local->delete_marker) co_return Result<void>();
    // One that is yet to be sent may be later than the deletion.
    const ReplicationState state = local->replication.state;
    if (state == ReplicationState::pending || state == ReplicationState::failed) co_return Result<void>();
    LOG(warn, "bucket {}: '{}' is deleted at the remote, but stays current here; delete it if that is wrong",
        link_.name(), printable(key));
    count_ambiguity(key);
    co_return Result<void>();
  }

  // Reports edits that may be from either side of the pull's date. True: one of them may have removed the expiry.
  bool report_late_edits(const std::string& key, const PlannedImport& planned,
                         const std::vector<RemoteVersion>& dropped) {
    const int64_t date = job_.progress.limits.before_unix_ns;
    if (date == 0) return false;
    bool uncertain = planned.version.edits > 0 && planned.entry->modified_unix_s > date / seconds(1).ns;
    bool may_lack_post = false;
    for (const RemoteVersion& late : dropped) {
      if (!may_have_earlier_edit(late, planned, date)) continue;
      uncertain = true;
      may_lack_post |= late.origin->modified_unix_ns > date;
    }
    if (!uncertain) return false;
    LOG(warn, "bucket {}: an edit of '{}' reached the remote after the pull's date; check its metadata and ACL",
        link_.name(), printable(key));
    count_ambiguity(key);
    return may_lack_post;
  }

  // Other servers' markers have no origin. Each takes the sequence of a marker that the bucket has sent between the
  // same two versions, so that it is not imported again. That one ranks higher, so the current version is the same.
  Task<Result<void>> match_own_markers(std::string key, std::vector<PlannedImport>* plan) {
    const auto is_anonymous = [](const PlannedImport& planned) {
      return planned.entry->is_delete_marker && planned.entry->version_id != format_version(planned.version.sequence);
    };
    if (link_.remote != link_.bucket->config.replication.remote || key.size() > keys::kMaxObjectKey ||
        std::ranges::none_of(*plan, is_anonymous))
      co_return Result<void>();
    CO_TRY(std::set<uint64_t> sent, co_await list_sent_markers(std::move(key)));
    for (const PlannedImport& planned : *plan) sent.erase(planned.version.sequence);
    for (PlannedImport& planned : *plan) {
      uint64_t& sequence = planned.version.sequence;
      if (is_anonymous(planned) && !sent.empty()) sequence = std::max(sequence, *sent.rbegin());
      sent.erase(sent.lower_bound(sequence), sent.end());
    }
    co_return Result<void>();
  }

  Task<Result<std::set<uint64_t>>> list_sent_markers(std::string key) {
    std::set<uint64_t> sequences;
    for (ListQuery query{.prefix = key, .end_before = key + '\0'};;) {
      CO_TRY(const ListResult page, co_await context_.store.list_versions(link_.name(), query, link_.call));
      for (const ObjectInfo& version : page.objects) {
        if (version.delete_marker && version.replication.state == ReplicationState::completed)
          sequences.insert(version.sequence);
      }
      if (!page.advance(query) || sequences.size() >= kMaxRemoteVersions) co_return sequences;
    }
  }

  // Once a version's first copy has expired, only the bucket's own data shows that a client has edited the next.
  // Returns false if one differs or can't be compared.
  Task<Result<bool>> check_first_copies(RemoteKey* key) {
    bool all_match = true;
    if (key->key.size() > keys::kMaxObjectKey) co_return all_match;
    std::set<uint64_t> checked;
    for (RemoteVersion& version : std::views::reverse(key->versions)) {
      if (!version.origin || checked.contains(version.origin->sequence)) continue;
      const Result<bool> edited = co_await differs_from_local(key->key, &version.entry, *version.origin);
      if (!edited && edited.code() != Errc::not_found && !is_lasting_failure(edited.error())) co_return edited;
      if (edited.code() == Errc::corrupt && has_later_copy(*key, version)) continue;
      if (edited.code() == Errc::corrupt) note_failure(key->key, describe_failure(edited.error()));
      all_match &= !edited.value_or(true);
      version.rewritten = edited.value_or(false);
      if (version.rewritten) {
        version.origin.reset();
      } else {
        checked.insert(version.origin->sequence);
      }
    }
    co_return all_match;
  }

  Task<Result<bool>> differs_from_local(std::string key, const remote::ListEntry* copy, ImportedVersion origin) {
    if (unquoted_etag(copy->etag) == origin.etag || copy->version_id == format_version(origin.sequence))
      co_return false;
    CO_TRY(const auto known, co_await find_local_version(&context_, link_.name(), key, origin, link_.call));
    if (!known || known->delete_marker || known->encryption.mode == EncryptionMode::customer) co_return false;
    CO_TRY(const auto compared, co_await compare_with_copy(&context_, &link_, {key, known->version()}, copy));
    // The repair of lost data verifies the copy against its ETag.
    co_return compared == CopyComparison::different;
  }

  // Makes the version current at the remote too.
  Task<Result<void>> send_again(std::string key, uint64_t sequence) {
    const auto mark = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* record) {
      if (record != nullptr && record->replication.state == ReplicationState::completed &&
          replication_rule_for(ref.config(), key, *record) != nullptr)
        mark_pending(commit, ref.id, key, *record,
                     {.unix_ns = context_.core.wall.unix_ns(), .may_exist = true, .revision = 1});
    };
    co_return co_await context_.objects.edit_marks(link_.name(), key, sequence, mark, link_.call);
  }

  // A version from the future would stay current above all that arrived after it.
  void reject_future_dates(RemoteKey& key) {
    const int64_t limit = context_.core.wall.unix_ns() + kMaxReplicaClockLead.ns;
    const auto is_ahead = [&](const RemoteVersion& version) {
      return version.entry.modified_unix_s > limit / seconds(1).ns;
    };
    reject_disproved_origins(key.versions);
    for (RemoteVersion& version : key.versions) {
      if (is_ahead(version))
        note_failure(key.key,
                     "its date at the remote is more than a day ahead; if it is genuine, copy it with any S3 client");
      // The source's clock may have been wrong, so the data is kept, in the place of its arrival.
      if (version.origin &&
          (version.origin->modified_unix_ns > limit || std::cmp_greater(version.origin->sequence, limit)))
        version.origin.reset();
    }
    std::erase_if(key.versions, is_ahead);
  }

  Task<Result<void>> pull_version(std::string key, const PlannedImport* planned) {
    if (key.size() > keys::kMaxObjectKey) co_return Error(Errc::too_large, "its key is too long");
    const ImportedVersion& version = planned->version;
    CO_TRY(const auto known, co_await find_local_version(&context_, link_.name(), key, version, link_.call));
    if (known) {
      // The numbers of a client's writes within a second depend on which of them the remote still had.
      if (known->replication.original != 0 && !is_same_content(*known, *planned))
        co_return Error(Errc::unsupported, "the bucket has another version under its id; copy version " +
                                               planned->entry->version_id + " with any S3 client");
      if (known->delete_marker || planned->entry->is_delete_marker ||
          known->encryption.mode == EncryptionMode::customer)
        co_return Result<void>();
      const Result<void> read = co_await read_through({key, known->version()});
      if (!read) {
        if (read.code() != Errc::corrupt && !lacks_encryption_key(read.error())) co_return read;
        PlannedImport repair = *planned;
        repair.version.sequence = known->sequence;
        CO_TRY(co_await download(key, &repair));
      }
      CO_TRY(co_await report_remote_edits(key, planned->entry, &*known));
      co_return co_await check_for_conflict(std::move(key), planned->entry, known->sequence);
    }
    CO_TRY(const auto hidden, co_await find_later_unversioned(key, version));
    if (hidden) {
      if (hidden->etag == unquoted_etag(planned->entry->etag) || hidden->etag == version.etag) co_return Result<void>();
      co_return Error(Errc::unsupported,
                      "it would hide a newer object that was written without versioning; write that object again "
                      "and repeat the pull, or pull into a new bucket");
    }
    if (!planned->entry->is_delete_marker) co_return co_await download(std::move(key), planned);
    WriteConditions conditions{.imported = std::make_shared<ImportedVersion>(version)};
    CO_TRY(co_await context_.store.remove(link_.name(), std::move(key), std::move(conditions), link_.call));
    co_return Result<void>();
  }

  Task<Result<void>> download(std::string key, const PlannedImport* planned) {
    CO_TRY(const DownloadedCopy used, co_await download_replica(&context_, &link_, key, planned));
    if (used == DownloadedCopy::earlier) unverified_keys_.insert(std::move(key));
    co_return Result<void>();
  }

  // The current object, if it is newer than `version` but has no sequence, so that any import would rank above it.
  Task<Result<std::optional<ObjectRecord>>> find_later_unversioned(std::string key, ImportedVersion version) {
    CO_TRY(auto local, co_await context_.objects.find_at(link_.name(), key, 0, link_.call));
    if (!local) co_return local;
    int64_t made_unix_ns = std::max(version.modified_unix_ns, static_cast<int64_t>(version.sequence));
    // Listings have whole seconds.
    if (version.etag.empty() && made_unix_ns == version.modified_unix_ns) made_unix_ns += seconds(1).ns;
    const bool precedes_replica = local->replication.state == ReplicationState::completed &&
                                  link_.remote == link_.bucket->config.replication.remote &&
                                  version.sequence < imported_sequence(local->to_info(key));
    if (made_unix_ns >= local->modified_unix_ns && !precedes_replica) co_return std::optional<ObjectRecord>();
    CO_TRY(const auto newest, co_await newest_local(key));
    if (newest && newest->sequence != 0) local.reset();
    co_return local;
  }

  Task<Result<void>> check_for_conflict(std::string key, const remote::ListEntry* copy, uint64_t sequence) {
    // Clients may have edited it while its data was read.
    CO_TRY(const auto record, co_await context_.objects.find_at(link_.name(), key, sequence, link_.call));
    if (!record) co_return Result<void>();
    const ObjectInfo local = record->to_info(key);
    const Result<void> checked = co_await require_no_foreign_edit(&context_, &link_, &local, copy);
    // The sender finds the conflict too, and reports it in the version's status.
    if (checked.code() == Errc::unsupported) CO_TRY(co_await send_again(std::move(key), sequence));
    co_return checked;
  }

  // They are not adopted: with tags, a writer at the remote could expose or expire the bucket's own versions.
  Task<Result<void>> report_remote_edits(std::string key, const remote::ListEntry* copy, const ObjectRecord* local) {
    if (local->replication.state != ReplicationState::completed && local->replication.state != ReplicationState::none)
      co_return Result<void>();
    const auto tags = co_await link_.client->get_tags(key, copy->version_id, link_.call.cancel);
    Result<bool> held = false;
    if (link_.bucket->config.object_lock && local->attributes.legal_hold != true)
      held = co_await link_.client->get_legal_hold(key, copy->version_id, link_.call.cancel);
    if (!tags && tags.code() != Errc::not_found && !is_lasting_failure(tags.error())) co_return tags.error();
    if (!held && held.code() != Errc::not_found && !is_lasting_failure(held.error())) co_return held.error();
    if (held.value_or(false) || (tags && Tags(tags->begin(), tags->end()) != local->attributes.tags)) {
      LOG(warn,
          "bucket {}: version {} of '{}' has other tags or a legal hold at the remote; set them here to keep them",
          link_.name(), format_version(local->version()), printable(key));
      count_ambiguity(key);
    }
    co_return Result<void>();
  }

  // A record may have outlived its data.
  Task<Result<void>> read_through(ObjectName name) {
    CO_TRY(const auto reader, co_await context_.store.open(link_.name(), std::move(name), nullptr, link_.call));
    for (;;) {
      CO_TRY(const mem::BufChain piece, co_await reader->next());
      if (piece.empty()) co_return Result<void>();
    }
  }

  void note_ambiguity(const std::string& key) {
    LOG(warn,
        "bucket {}: the versions of '{}' reached the remote out of order, or can't be compared; "
        "check which should be current",
        link_.name(), printable(key));
    count_ambiguity(key);
  }

  void count_ambiguity(const std::string& key) {
    if (ambiguous_keys_.insert(key).second && job_.progress.ambiguous++ == 0) job_.progress.first_ambiguous = key;
  }

  void note_failure(const std::string& key, const std::string& why) {
    const std::string text = fmt::format("'{}': {}", key, why);
    LOG(warn, "bucket {}: can't pull a version of {}", link_.name(), printable(text));
    unverified_keys_.insert(key);
    if (job_.progress.failed++ == 0) job_.progress.first_failure = text;
  }

  ReplicationContext& context_;
  const ReplicationLink link_;
  ReplicationJob job_;
  std::vector<RemoteKey> keys_;
  std::set<std::string> ambiguous_keys_;
  std::set<std::string> unverified_keys_;  // whose replicas their source should read back
  size_t next_ = 0;
  Result<void> outcome_;
};

}  // namespace

Task<Result<void>> pull_step(ReplicationContext* context, CallContext call, ReplicationJob* job) {
  CO_TRY(BucketPtr found, co_await context->store.find_bucket(job->bucket_name, call));
  CO_TRY(ReplicationLink link, co_await context->connect(std::move(found), job->progress.remote, call));
  // The remote also has the versions that were deleted, so it may hold more than the quotas ever allowed.
  link.call.ignores_quotas = true;
  PullStep step(*context, std::move(link), *job);
  CO_TRY(*job, co_await step.run());
  co_return Result<void>();
}

}  // namespace cairn::object
