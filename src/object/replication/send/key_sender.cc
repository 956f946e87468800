#include "object/replication/send/key_sender.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "object/keys.h"
#include "object/replication/checks/edit_conflicts.h"
#include "object/replication/checks/edit_history.h"
#include "object/replication/checks/read_back.h"
#include "object/replication/remote_reads.h"
#include "object/replication/replica_attributes.h"
#include "object/replication/send/later_writes.h"
#include "object/replication/send/nested_keys.h"
#include "object/replication/send/replica_upload.h"

namespace cairn::object {
namespace {

// A version that has waited longer costs a listing, because clients may have moved to the remote meanwhile.
constexpr Duration kUncheckedDelay = seconds(5);

Result<void> check_replicable(const ReplicationLink& link, const std::string& key, const ObjectRecord& record) {
  if (record.encryption.mode == EncryptionMode::customer)
    return Error(Errc::unsupported, "it is encrypted with a customer's key (SSE-C), which the cluster does not have");
  if (is_reserved_remote_key(key))
    return Error(Errc::invalid_argument,
                 "its key is reserved for Cairn's own data at a remote; store it under another key");
  if (("/" + key + "/").contains("/../"))
    return Error(Errc::invalid_argument,
                 "the '..' in its key could lead out of the remote's prefix; store it under another key");
  if ((key + "/").contains("__XLDIR__/"))
    return Error(Errc::invalid_argument,
                 "MinIO takes the '__XLDIR__' in its key for a '/'; store it under another key");
  const std::string veeam_folder = ".system-d26a9498-cb7c-4a87-a44a-8ae204f5ba6c/";
  if (link.prefix.empty() && (key == veeam_folder + "system.xml" || key == veeam_folder + "capacity.xml"))
    return Error(Errc::invalid_argument,
                 "MinIO returns its own status for Veeam under this key; replicate to a remote with a prefix");
  return {};
}

bool has_open_mark(const ObjectRecord* record) {
  return record != nullptr && (record->replication.state == ReplicationState::pending ||
                               record->replication.state == ReplicationState::failed);
}

// A copy without one would not survive a suspension of the remote's versioning. MinIO gives none to folders.
bool needs_version_id(const ObjectInfo& info) {
  return !info.delete_marker && info.version != kNullVersion && !info.key.ends_with('/');
}

// Whether the object that a client wrote at the remote lacks an edit that only an origin can carry.
bool has_outgrown(const ObjectInfo& info, const remote::ListEntry& original) {
  const std::vector<EditState> history = edit_history(info);
  return info.attributes.acl.has_value() || history.back().modified_unix_s != original.modified_unix_s ||
         history.size() > kRememberedStates || std::ranges::any_of(history, [&](const EditState& state) {
           return state.details_crc != history.back().details_crc;
         });
}

// Another Cairn may refuse to turn a client's object into a replica, as it does for a static large object.
Error explain_refused_edit(const Error& error, const ObjectInfo& info, const RemoteKey& listed) {
  const auto is_original = [&](const RemoteVersion& version) {
    return version.identified && !version.origin && version.entry.version_id == format_version(info.sequence);
  };
  if (!is_lasting_failure(error) || std::ranges::none_of(listed.versions, is_original)) return error;
  return Error(
      Errc::unsupported,
      "it was written at the remote, and its edit can't be sent; if that persists, replicate to an unused prefix: " +
          describe_failure(error));
}

// An object from before versioning ranks below every version with a timed sequence, even an older one.
Task<Result<void>> require_not_outranked(const ReplicationLink* link, RemoteKey* listed, const ObjectInfo* info) {
  uint64_t highest = 0;
  bool same_data = false;
  for (RemoteVersion& version : listed->versions) {
    const Result<void> known = co_await identify(link, listed->key, &version);
    if (known.code() == Errc::corrupt) co_return known;
    if (!known && known.code() != Errc::not_found && !is_lasting_failure(known.error())) co_return known;
    const VersionId id = parse_version(version.entry.version_id).value_or(kNullVersion);
    const uint64_t sequence = version.origin ? version.origin->sequence : id;
    if (sequence <= highest) continue;
    highest = sequence;
    same_data = (version.origin ? version.origin->etag : unquoted_etag(version.entry.etag)) == info->etag;
  }
  if (same_data || highest < kLowestTimedSequence || std::cmp_greater_equal(highest, info->modified_unix_ns))
    co_return Result<void>();
  co_return Error(Errc::unsupported,
                  "it was written without versioning, so a pull would prefer an older version at the remote; "
                  "write the object again, or replicate to an unused prefix");
}

Task<Result<bool>> has_delete_marker(ReplicationContext* context, const ReplicationLink* link, std::string key) {
  for (ListQuery query{.prefix = key, .end_before = key + '\0'};;) {
    CO_TRY(const ListResult page, co_await context->store.list_versions(link->name(), query, link->call));
    if (std::ranges::any_of(page.objects, &ObjectInfo::delete_marker)) co_return true;
    if (!page.advance(query)) co_return false;
  }
}

}  // namespace

Task<Result<void>> rewrite_mark(const Core* core, engine::GroupId group, kv::KeyValue stored,
                                std::optional<ReplicationMark> mark) {
  Commit commit;
  commit.require_unchanged(Guard::record, stored.key, std::move(stored.value));
  mark ? commit.put(stored.key, mark->encode()) : commit.erase(stored.key);
  co_return co_await commit.run_unless_blocked(*core, group, core->background_call().deadline);
}

Task<Result<void>> KeySender::process(const StoredMark* mark) {
  mark_key_ = mark->stored.key;
  const uint64_t sequence = keys::sequence_of_mark(mark->stored.key);
  CO_TRY(const auto found, co_await context_.objects.find_at(link_.name(), key_, sequence, link_.call));
  const ObjectRecord* const record = found ? &*found : nullptr;
  const ReplicationRule* const rule = found ? replication_rule_for(link_.bucket->config, key_, *found) : nullptr;
  const bool is_recheck = mark->stored.key.starts_with(keys::kRecheckMarks);
  only_checks_ = record != nullptr && (is_recheck || record->replication.needs_read_back);
  if (is_recheck) co_return co_await recheck(mark, record, rule);
  // An earlier attempt may yet land, with a version that is gone or with outdated attributes.
  needs_recheck_ = link_.client && (record == nullptr || record->replication.edits > 0 || mark->mark.may_exist);
  if (!has_open_mark(record) || rule == nullptr)
    co_return co_await settle(sequence, record, ReplicationState::none, "");
  const bool may_exist = mark->mark.may_exist || record->replication.edits > 0 || record->replication.needs_read_back;
  const Result<void> sent = co_await replicate(record, rule, may_exist);
  if (sent) co_return co_await settle(sequence, record, ReplicationState::completed, "");
  context_.metrics.errors.add();
  if (!is_lasting_failure(sent.error())) co_return sent;
  co_return co_await settle(sequence, record, ReplicationState::failed, describe_failure(sent.error()));
}

Task<Result<void>> KeySender::recheck(const StoredMark* mark, const ObjectRecord* record, const ReplicationRule* rule) {
  if (!link_.client) co_return co_await rewrite_mark(&context_.core, group_, mark->stored, std::nullopt);
  CO_TRY(const std::optional<ObjectInfo> newest, co_await newest_replicated());
  // Its own mark leads to another recheck.
  const bool is_overtaken = !newest || newest->replication.state == ReplicationState::pending;
  needs_recheck_ = false;
  Result<void> checked;
  if (rule != nullptr && record->replication.state == ReplicationState::completed && record->replication.edits > 0) {
    checked = co_await replicate(record, rule, true);
  } else if (!is_overtaken) {
    checked = co_await make_current(&*newest);
  }
  if (!checked) context_.metrics.errors.add();
  if (!checked && !is_lasting_failure(checked.error())) co_return checked;
  if (!checked) {
    // As a pending version, it gets another attempt, and then the status that reports the error.
    const auto reopen = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* now) {
      if (now != nullptr && now->replication.state == ReplicationState::completed)
        mark_pending(commit, ref.id, key_, *now,
                     {.unix_ns = context_.core.wall.unix_ns(), .may_exist = true, .revision = 1});
    };
    const uint64_t sequence = record == nullptr && newest ? newest->sequence : keys::sequence_of_mark(mark->stored.key);
    CO_TRY(co_await context_.objects.edit_marks(link_.name(), key_, sequence, reopen, link_.call));
  }
  std::optional<ReplicationMark> next;
  if (needs_recheck_ && checked) next = ReplicationMark{.unix_ns = context_.core.wall.unix_ns()};
  co_return co_await rewrite_mark(&context_.core, group_, mark->stored, std::move(next));
}

Task<Result<ObjectInfo>> KeySender::describe(const ObjectRecord* record) {
  if (record->part_count == 0) co_return record->to_info(key_);
  co_return co_await context_.store.head(link_.name(), {key_, record->version()}, link_.call);
}

Task<Result<void>> KeySender::replicate(const ObjectRecord* record, const ReplicationRule* rule, bool may_exist) {
  CO_TRY(check_replicable(link_, key_, *record));
  CO_TRY(const ObjectInfo info, co_await describe(record));
  VersionOrigin origin = VersionOrigin::of(info, link_.bucket->config.object_lock);
  if (!may_exist) {
    if (info.delete_marker || context_.core.wall.unix_ns() - info.modified_unix_ns <= kUncheckedDelay.ns)
      co_return co_await upload(&info, rule, std::move(origin));
    CO_TRY(co_await require_no_later_write(&context_, &link_, key_));
    CO_TRY(co_await upload(&info, rule, std::move(origin)));
    co_return co_await restore_newer_than(info.sequence);
  }
  if (!listed_) {
    CO_TRY(listed_, co_await list_remote_key(&link_, key_));
  }
  // Or each retry of a hidden key would add a copy.
  if (record->replication.state == ReplicationState::failed && listed_->versions.empty() &&
      co_await link_.client->head(key_, {}, link_.call.cancel))
    CO_TRY(co_await require_listed(&link_, key_));
  CO_TRY(const bool is_there, co_await (info.delete_marker ? has_marker(&info) : update_copies(&info, &origin)));
  if (!is_there) {
    if (!info.delete_marker && !listed_->versions.empty())
      CO_TRY(co_await require_no_later_write(&context_, &link_, key_));
    const Result<void> sent = co_await upload(&info, rule, std::move(origin));
    if (!sent) co_return explain_refused_edit(sent.error(), info, *listed_);
  }
  if (is_there && !info.delete_marker) {
    for (const RemoteVersion& version : listed_->versions) note_server_kind(link_, version.entry.version_id);
    CO_TRY(co_await check_nesting());
  }
  CO_TRY(co_await require_visible(&info));
  CO_TRY(const std::optional<ObjectInfo> newest, co_await newest_replicated());
  if (!newest) co_return Result<void>();
  const bool may_be_hidden =
      newest->sequence == info.sequence ? is_there : newest->replication.state == ReplicationState::completed;
  if (may_be_hidden) CO_TRY(co_await make_current(&*newest));
  co_return Result<void>();
}

Task<Result<void>> KeySender::raise_edits(const ObjectInfo* info, uint32_t edits) {
  if (edits <= info->replication.edits) co_return Result<void>();
  bool is_unchanged = false;
  const auto edit = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* record) {
    is_unchanged = record != nullptr && record->replication.edits == info->replication.edits &&
                   record->replication.state != ReplicationState::replica;
    if (!is_unchanged) return;
    record->replication.edits = edits;
    // Its mark keeps the time since when it waits.
    if (record->replication.state == ReplicationState::pending) return;
    mark_pending(commit, ref.id, key_, *record, {.unix_ns = context_.core.wall.unix_ns(), .may_exist = true});
  };
  CO_TRY(co_await context_.objects.edit_marks(link_.name(), key_, info->sequence, edit, link_.call));
  if (!is_unchanged) co_return Error(Errc::busy, "the key has changed while it was sent");
  co_return Result<void>();
}

Task<Result<bool>> KeySender::read_back(const ObjectInfo* info, std::vector<const RemoteVersion*> copies) {
  CO_TRY(const bool is_intact, co_await is_last_copy_intact(&context_, &link_, info, copies));
  if (!is_intact) CO_TRY(co_await require_no_client_change(std::move(copies)));
  co_return is_intact;
}

Task<Result<void>> KeySender::require_no_client_change(std::vector<const RemoteVersion*> copies) {
  CO_TRY(const RemoteVersion* const top, co_await last_arrival(&link_, &*listed_));
  if (top == nullptr) co_return Result<void>();
  CO_TRY(const std::optional<ObjectInfo> newest, co_await newest_replicated());
  const bool is_pulled = newest && newest->replication.original == fingerprint(top->entry);
  const bool is_own = top->entry.is_delete_marker ? newest && newest->delete_marker
                                                  : top->origin || std::ranges::count(copies, top) > 0;
  if (is_own || is_pulled) co_return Result<void>();
  co_return Error(
      Errc::corrupt,
      "its copy at the remote is missing, corrupt or unreadable, and a new one would undo a later change there; "
      "pull the bucket or write the key again, and retry, or replicate to an unused prefix");
}

Task<Result<bool>> KeySender::update_copies(const ObjectInfo* info, VersionOrigin* origin) {
  CO_TRY(auto copies, co_await copies_.find(&link_, &*listed_, info));
  if (info->replication.needs_read_back) {
    // A client's edit in place is no corrupt copy.
    const Result<bool> compared = co_await detect_rewrites(&context_, &link_, &*listed_);
    if (!compared && compared.code() != Errc::corrupt) co_return compared.error();
    std::erase_if(copies, [](const RemoteVersion* copy) { return copy->rewritten; });
    if (copies.empty() && !listed_->has_cairn_ids() && !listed_->versions.empty() &&
        listed_->versions.front().entry.is_delete_marker)
      CO_TRY(co_await require_no_client_change({}));
  }
  if (copies.empty()) co_return false;
  const RemoteVersion* const latest = copies.back();
  if (latest->is_unsent && latest->entry.version_id == format_version(info->version))
    co_return Error(Errc::invalid_argument,
                    "the remote is this bucket, or has yet to replicate this version itself; check the remote's URL");
  if (latest->origin && latest->entry.version_id == "null") {
    CO_TRY(co_await require_remote_versioning(&link_));
    // Another Cairn keeps the null id of a version that a pull has given a real one here.
    if (needs_version_id(*info) && copies.size() == 1 && !listed_->has_cairn_ids()) co_return false;
  }
  CO_TRY(co_await require_no_foreign_edit(&context_, &link_, info, &latest->entry));
  // Clients of the remote edit the current copy, which may be a repetition.
  const RemoteVersion* const top = &listed_->versions.front();
  if (top != latest && std::ranges::count(copies, top) > 0 && top->origin && latest->origin &&
      top->origin->edits == latest->origin->edits) {
    CO_TRY(co_await require_no_foreign_edit(&context_, &link_, info, &top->entry));
  }
  // Another Cairn never lowers a copy's date, and one after the origin's would pass for a POST there.
  if (latest->entry.version_id == format_version(info->sequence) && info->sequence != 0)
    origin->version.modified_unix_ns =
        std::max<int64_t>(info->modified_unix_ns, seconds(latest->entry.modified_unix_s).ns);
  const int64_t now_unix_ns = context_.core.wall.unix_ns();
  bool same_retention = true;  // at `latest`
  for (const RemoteVersion* const copy : copies) {
    CO_TRY(co_await update_replica_tags(&link_, info, copy->entry.version_id));
    CO_TRY(same_retention, co_await update_replica_locks(&link_, info, key_, copy->entry.version_id, now_unix_ns));
  }
  bool is_intact = true;
  if (info->replication.needs_read_back) {
    CO_TRY(is_intact, co_await read_back(info, copies));
  }
  if (!latest->origin) {
    if (!same_retention) origin->record_retention(*info);
    if (!is_intact) {
      // Only a copy that counts as an edit is recognized as the same version.
      origin->version.edits = std::max(origin->version.edits, 1U);
      CO_TRY(co_await raise_edits(info, origin->version.edits));
      co_return false;
    }
    co_return info->replication.edits == 0 || (same_retention && !has_outgrown(*info, latest->entry));
  }
  const bool retention_differs =
      !same_retention && (latest->had_object_lock || info->attributes.retention.mode != LockMode::none);
  VersionOrigin with_retention = *origin;
  with_retention.record_retention(*info);
  if (retention_differs || latest->digest == with_retention.digest) *origin = std::move(with_retention);
  // A pull ignores the locks of a copy from before the bucket had object lock.
  const bool is_locked = info->attributes.legal_hold == true || info->attributes.retention.mode != LockMode::none;
  const bool is_outdated =
      !is_intact || latest->digest != origin->digest || (is_locked && origin->object_lock && !latest->had_object_lock);
  origin->version.edits = std::max(origin->version.edits, latest->origin->edits + (is_outdated ? 1U : 0U));
  CO_TRY(co_await raise_edits(info, origin->version.edits));
  if (is_outdated) co_return false;
  if (latest->has_separate_details) {
    CO_TRY(co_await repair_remote_details(&context_, &link_, origin));
    CO_TRY(co_await update_replica_locks(&link_, info, origin->details_key(), "", now_unix_ns));
  }
  co_return true;
}

Task<Result<bool>> KeySender::has_marker(const ObjectInfo* marker) {
  const std::string id = format_version(marker->version);
  const auto is_its_copy = [&](const RemoteVersion& version) {
    return version.entry.is_delete_marker && version.entry.version_id == id;
  };
  if (std::ranges::any_of(listed_->versions, is_its_copy)) co_return true;
  // The last arrival may be later than the listing.
  CO_TRY(RemoteKey last, co_await list_remote_key(&link_, key_, Listed::last_arrivals));
  if (last.versions.empty()) co_return false;
  if (parse_version(last.versions.front().entry.version_id).value_or(kNullVersion) != kNullVersion)
    co_return std::ranges::any_of(last.versions, is_its_copy);
  // Other servers' markers have no identity, and a new one would hide whatever is newer.
  CO_TRY(const RemoteVersion* const top, co_await last_arrival(&link_, &last));
  if (top == nullptr) co_return false;
  if (top->origin) co_return top->origin->sequence > marker->sequence;
  co_return top->entry.is_delete_marker || seconds(top->entry.modified_unix_s).ns > marker->modified_unix_ns;
}

// Another Cairn puts a version in its old place, so no new copy gets it above a marker that only the remote has.
Task<Result<void>> KeySender::require_visible(const ObjectInfo* info) {
  if (info->delete_marker || !listed_ || listed_->versions.empty()) co_return Result<void>();
  const remote::ListEntry top = listed_->versions.front().entry;
  const VersionId id = parse_version(top.version_id).value_or(kNullVersion);
  const auto is_copy = [&](const RemoteVersion& version) {
    return version.entry.version_id == format_version(imported_sequence(*info));
  };
  const bool is_below_marker =
      top.is_delete_marker &&
      (id == kNullVersion ? std::ranges::any_of(listed_->versions, is_copy) : id >= imported_sequence(*info));
  if (!is_below_marker && imported_sequence(*info) >= kLowestTimedSequence) co_return Result<void>();
  const Result<ObjectInfo> current = co_await context_.store.head(link_.name(), key_, link_.call);
  if (!current && current.code() != Errc::not_found) co_return current.error();
  if (!current || current->version != info->version) co_return Result<void>();
  if (!is_below_marker) co_return co_await require_not_outranked(&link_, &*listed_, info);
  co_return Error(Errc::unsupported,
                  "the delete marker " + top.version_id +
                      " hides it at the remote; delete that marker there, or write the object again");
}

Task<Result<void>> KeySender::upload(const ObjectInfo* info, const ReplicationRule* rule, VersionOrigin origin) {
  if (info->delete_marker && context_.core.wall.unix_ns() - info->modified_unix_ns >= seconds(1).ns) {
    if (!before_markers_) {
      CO_TRY(before_markers_, co_await list_remote_key(&link_, key_));
    }
    CO_TRY(const bool is_outdated, co_await has_write_after(&context_, &link_, &*before_markers_, info));
    if (is_outdated) co_return Result<void>();
  }
  const Result<void> hides_nothing = co_await require_no_nested_keys(&link_, key_);
  // The remote then has no version that a marker would have to hide.
  if (info->delete_marker && hides_nothing.code() == Errc::unsupported) co_return Result<void>();
  CO_TRY(hides_nothing);
  has_uploaded_ = true;
  CO_TRY(const remote::WriteResult written,
         co_await upload_replica(&context_, &link_, rule, info, std::move(origin), {group_, mark_key_}));
  // The response names no id for a null version.
  const std::optional<VersionId> id = written.version_id.empty() ? kNullVersion : parse_version(written.version_id);
  needs_recheck_ |= id != info->version && id != imported_sequence(*info);
  if (id == kNullVersion) {
    // While its versioning is suspended, the key's next version would overwrite this copy.
    CO_TRY(co_await require_remote_versioning(&link_));
    if (needs_version_id(*info) && !(listed_ && listed_->has_cairn_ids()))
      co_return Error(Errc::busy, "the remote gave the copy no version id");
  }
  note_server_kind(link_, written.version_id);
  if (info->delete_marker) co_return co_await recheck_nested_keys(&context_, &link_, key_);
  co_return co_await check_nesting();
}

Task<Result<void>> KeySender::check_nesting() {
  CO_TRY(co_await recheck_nested_keys(&context_, &link_, key_));
  co_return co_await require_listed(&link_, key_);
}

Task<Result<std::optional<ObjectInfo>>> KeySender::newest_replicated() {
  for (ListQuery query{.prefix = key_, .max_keys = 2, .end_before = key_ + '\0'};; query.max_keys = 100) {
    CO_TRY(ListResult page, co_await context_.store.list_versions(link_.name(), query, link_.call));
    for (ObjectInfo& version : page.objects) {
      const ReplicationState state = version.replication.state;
      if (state == ReplicationState::pending || state == ReplicationState::completed)
        co_return std::optional(std::move(version));
    }
    if (!page.advance(query)) co_return std::optional<ObjectInfo>();
  }
}

Task<Result<void>> KeySender::make_current(const ObjectInfo* newest) {
  const Result<remote::ObjectInfo> current = co_await head_remote_version(&link_, key_, "");
  if (!current && current.code() != Errc::not_found) co_return current.error();
  // The remote's marker may stand for one here that no scan has reached yet.
  if (!current && (newest->delete_marker || !newest->latest)) co_return Result<void>();
  if (!current && only_checks_) {
    // Otherwise the marker is a client's, which the audit reports.
    CO_TRY(const bool may_be_own, co_await has_delete_marker(&context_, &link_, key_));
    if (!may_be_own) co_return Result<void>();
  }
  if (current) {
    note_server_kind(link_, current->version_id);
    CO_TRY(co_await require_listed(&link_, key_));
    // What a client wrote there stays current, and so does a newer version that has been deleted here.
    const std::optional<VersionOrigin> origin = VersionOrigin::of_replica(key_, *current);
    if (origin && newest->latest && outranks_from_future(origin->version, *newest, context_.core.wall.unix_ns()))
      co_return Error(Errc::unsupported,
                      "the future-dated version " + current->version_id +
                          " hides it at the remote; save that version and verify the saved copy, then delete it there");
    if (!origin || origin->version.sequence >= imported_sequence(*newest)) co_return Result<void>();
  }
  CO_TRY(const auto record, co_await context_.objects.find_at(link_.name(), key_, newest->sequence, link_.call));
  if (!record) co_return Error(Errc::busy, "the key has changed while it was sent");
  const ReplicationRule* const rule = replication_rule_for(link_.bucket->config, key_, *record);
  if (rule == nullptr) co_return Result<void>();
  CO_TRY(check_replicable(link_, key_, *record));
  CO_TRY(const ObjectInfo info, co_await describe(&*record));
  if (!info.delete_marker && info.replication.edits > 0) {
    // With its count, the new copy could outrank one that was edited elsewhere.
    CO_TRY(listed_, co_await list_remote_key(&link_, key_));
    CO_TRY(const auto copies, co_await copies_.find(&link_, &*listed_, &info));
    Result<void> checked;
    if (!copies.empty()) checked = co_await require_no_foreign_edit(&context_, &link_, &info, &copies.back()->entry);
    if (!checked) {
      // Another sender may have sent a later edit of this bucket's.
      CO_TRY(const auto now, co_await context_.objects.find_at(link_.name(), key_, info.sequence, link_.call));
      if (now && now->replication.edits == info.replication.edits) co_return checked;
      co_return Error(Errc::busy, "the key has changed while it was sent");
    }
  }
  if (!info.delete_marker) CO_TRY(co_await require_no_later_write(&context_, &link_, key_));
  listed_.reset();
  CO_TRY(co_await upload(&info, rule, VersionOrigin::of(info, link_.bucket->config.object_lock)));
  co_return co_await restore_newer_than(info.sequence);
}

Task<Result<void>> KeySender::restore_newer_than(uint64_t sequence) {
  CO_TRY(const std::optional<ObjectInfo> newest, co_await newest_replicated());
  if (!newest || newest->sequence <= sequence || newest->replication.state != ReplicationState::completed)
    co_return Result<void>();
  co_return co_await make_current(&*newest);
}

Task<Result<void>> KeySender::settle(uint64_t sequence, const ObjectRecord* seen, ReplicationState state,
                                     std::string error) {
  const auto edit = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* record) {
    const auto key_in = [&](std::string_view tag) { return keys::replication_mark(tag, ref.id, key_, sequence); };
    const int64_t now_unix_ns = context_.core.wall.unix_ns();
    if (needs_recheck_) commit.put(key_in(keys::kRecheckMarks), ReplicationMark{.unix_ns = now_unix_ns}.encode());
    if (!has_open_mark(record)) {
      commit.erase(key_in(keys::kPendingMarks));
      commit.erase(key_in(keys::kFailedMarks));
      return;
    }
    // A scan skips most pending versions, and may have begun because the remote has a new URL or has lost this copy.
    const ReplicationConfig& config = ref.config().replication;
    const bool is_outdated = state == ReplicationState::none
                                 ? replication_rule_for(ref.config(), key_, *record) != nullptr
                                 : config.remote != link_.remote || config.scan > link_.bucket->config.replication.scan;
    if (is_outdated || !has_open_mark(seen) || record->replication.edits != seen->replication.edits ||
        record->replication.needs_read_back != seen->replication.needs_read_back)
      return;
    if (state == ReplicationState::completed) record->replication.needs_read_back = false;
    // An attempt may have landed, so later edits must be counted.
    if (state == ReplicationState::none) remember_state(*record);
    if (const ReplicationState old = std::exchange(record->replication.state, state); old != state)
      commit.erase(key_in(old == ReplicationState::pending ? keys::kPendingMarks : keys::kFailedMarks));
    if (state == ReplicationState::failed)
      commit.put(key_in(keys::kFailedMarks),
                 ReplicationMark{now_unix_ns, true, error, ref.state->config_revision}.encode());
  };
  co_return co_await context_.objects.edit_marks(link_.name(), key_, sequence, edit, link_.call);
}

}  // namespace cairn::object
