#include "object/replication/marks.h"

#include <algorithm>

#include "object/keys.h"
#include "object/records/record_fields.h"
#include "object/replication/checks/edit_history.h"

namespace cairn::object {

std::string ReplicationMark::encode() const {
  proto::ReplicationMark message;
  message.set_unix_ns(unix_ns);
  message.set_may_exist(may_exist);
  message.set_error(error);
  message.set_revision(revision);
  return seal(RecordType::replication_mark, message);
}

Result<ReplicationMark> ReplicationMark::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::ReplicationMark>(RecordType::replication_mark, "replication mark", bytes));
  return ReplicationMark{message.unix_ns(), message.may_exist(), message.error(), message.revision()};
}

std::string ReplicationJob::encode() const {
  proto::ReplicationJob message;
  message.set_bucket_name(bucket_name);
  message.set_started_unix_ns(started_unix_ns);
  message.set_key(key);
  message.set_version(version);
  message.set_remote(progress.remote);
  message.set_versions(progress.versions);
  message.set_bytes(progress.bytes);
  message.set_failed(progress.failed);
  message.set_first_failure(progress.first_failure);
  message.set_finished(progress.finished);
  message.set_obstacle(progress.obstacle);
  message.set_before_unix_ns(progress.limits.before_unix_ns);
  message.set_as_of_unix_ns(progress.limits.as_of_unix_ns);
  message.set_ambiguous(progress.ambiguous);
  message.set_first_ambiguous(progress.first_ambiguous);
  message.set_cursor(cursor);
  message.set_loss_epoch(loss_epoch);
  for (const std::string& path : remotes_ahead) message.add_remotes_ahead(path);
  message.set_remote_path(remote_path);
  if (earlier) {
    message.set_has_earlier(true);
    message.set_earlier_before_unix_ns(earlier->before_unix_ns);
    message.set_earlier_as_of_unix_ns(earlier->as_of_unix_ns);
  }
  return seal(RecordType::replication_job, message);
}

Result<ReplicationJob> ReplicationJob::decode(std::string_view bytes) {
  TRY(const auto in, unseal<proto::ReplicationJob>(RecordType::replication_job, "replication job", bytes));
  std::optional<PullLimits> earlier;
  if (in.has_earlier()) earlier = {in.earlier_before_unix_ns(), in.earlier_as_of_unix_ns()};
  return ReplicationJob{in.bucket_name(),
                        in.started_unix_ns(),
                        in.key(),
                        in.version(),
                        {in.remote(),
                         in.versions(),
                         in.bytes(),
                         in.failed(),
                         in.first_failure(),
                         in.finished(),
                         in.obstacle(),
                         {in.before_unix_ns(), in.as_of_unix_ns()},
                         in.ambiguous(),
                         in.first_ambiguous()},
                        in.cursor(),
                        in.loss_epoch(),
                        std::vector<std::string>(in.remotes_ahead().begin(), in.remotes_ahead().end()),
                        in.remote_path(),
                        earlier};
}

const ReplicationRule* replication_rule_for(const BucketConfig& config, std::string_view key,
                                            const ObjectRecord& record) {
  const ReplicationRule* best = nullptr;
  for (const ReplicationRule& rule : config.replication.rules) {
    const bool matches = rule.enabled && (!rule.prefix || key.starts_with(*rule.prefix)) &&
                         std::ranges::includes(record.attributes.tags, rule.tags);
    if (matches && (best == nullptr || rule.priority > best->priority)) best = &rule;
  }
  if (best == nullptr || record.replication.state == ReplicationState::replica) return nullptr;
  if (record.delete_marker && !best->delete_markers) return nullptr;
  // As in S3, the remote has its own lifecycle rules. But a null marker may have replaced the version that they would
  // expire, and be all that hides the older ones.
  if (record.replication.expired_sequence != 0 && record.versioned) return nullptr;
  return record.encryption.mode != EncryptionMode::named_key || best->named_key_objects == true ? best : nullptr;
}

ReplicationState first_replication_state(const BucketConfig& config, std::string_view key, const ObjectRecord& record) {
  return replication_rule_for(config, key, record) != nullptr ? ReplicationState::pending : ReplicationState::none;
}

void mark_pending(Commit& commit, Id128 range, std::string_view key, ObjectRecord& record, ReplicationMark mark) {
  ASSERT(record.replication.state != ReplicationState::replica);
  const bool has_failed = record.replication.state == ReplicationState::failed;
  if (has_failed) commit.erase(keys::replication_mark(keys::kFailedMarks, range, key, record.sequence));
  record.replication.state = ReplicationState::pending;
  // As a scan's mark, it makes the bucket count as partly covered, whatever its age.
  if (has_failed || record.replication.needs_read_back) mark.revision = std::max<uint64_t>(mark.revision, 1);
  commit.put(keys::replication_mark(keys::kPendingMarks, range, key, record.sequence), mark.encode());
}

void mark_edited(Commit& commit, const Buckets::Ref& ref, std::string_view key, ObjectRecord& record,
                 int64_t now_unix_ns) {
  VersionReplication& replication = record.replication;
  const ReplicationRule* const rule = replication_rule_for(ref.config(), key, record);
  if (replication.state == ReplicationState::replica) return;
  // A version may get the tag of a filter only after its upload.
  const bool is_selected = rule != nullptr && (rule->existing_objects == true || !rule->tags.empty());
  if (replication.state == ReplicationState::none && !is_selected) {
    if (may_have_copies(record)) ++replication.edits;
    return;
  }
  ++replication.edits;
  // Its mark keeps the time since when it waits.
  if (replication.state == ReplicationState::pending) return;
  if (rule == nullptr && replication.state == ReplicationState::completed) {
    replication.state = ReplicationState::none;
  } else {
    mark_pending(commit, ref.id, key, record, {.unix_ns = now_unix_ns});
  }
}

}  // namespace cairn::object
