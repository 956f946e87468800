#include <utility>
#include <vector>

#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/replication/job_steps.h"

namespace cairn::object {
namespace {

constexpr size_t kScannedPerStep = 64;

struct ScanPage {
  ReplicationContext& context;
  const ReplicationJob& job;
  CallContext call;
  std::vector<ObjectInfo> versions;
  Result<void> outcome{};
};

// Those versions of the page that have the key of the one at `first`.
Task<void> mark_scanned_key(ScanPage* page, size_t first) {
  const std::string& key = page->versions[first].key;
  const auto edit = [&](Commit& commit, const Buckets::Ref& ref, ObjectRecord* record) {
    if (record != nullptr && record->replication.state == ReplicationState::replica)
      commit.put(keys::space_prefix(keys::kHasReplicas, ref.id), "");
    const ReplicationRule* const rule = record != nullptr ? replication_rule_for(ref.config(), key, *record) : nullptr;
    if (rule == nullptr) return;
    // Unless it waits with an edit, its mark is as old as it is.
    if (record->replication.state == ReplicationState::pending && record->replication.edits == 0) return;
    // Also a completed one, whose copy may be at an earlier remote.
    if (ref.config().replication.scans_all || rule->existing_objects == true)
      mark_pending(
          commit, ref.id, key, *record,
          {.unix_ns = page->context.core.wall.unix_ns(), .may_exist = true, .revision = ref.config().replication.scan});
  };
  for (size_t i = first; page->outcome && i < page->versions.size() && page->versions[i].key == key; ++i) {
    Result<void> marked = co_await page->context.objects.edit_marks(page->job.bucket_name, key,
                                                                    page->versions[i].sequence, edit, page->call);
    if (!marked) page->outcome = std::move(marked);
  }
}

// The scan notes again those that are left.
Task<Result<void>> forget_replicas(Core* core, Id128 range) {
  Commit commit;
  commit.erase(keys::space_prefix(keys::kHasReplicas, range));
  commit.erase(keys::space_prefix(keys::kReplicaAudits, range));
  commit.erase(keys::space_prefix(keys::kLostReplicas, range));
  co_return co_await commit.run_unless_blocked(*core, core->client.group_of_key(range),
                                               core->background_call().deadline);
}

}  // namespace

Task<Result<void>> scan_step(ReplicationContext* context, Id128 bucket, ReplicationJob* job) {
  const CallContext call = context->call(bucket);
  Buckets::Ref ref;
  CO_TRY(co_await context->buckets.refresh(job->bucket_name, ref, call));
  job->progress.finished = ref.config().replication.rules.empty();
  if (job->progress.finished) co_return Result<void>();
  // In reverse, a key's oldest version comes first, as it should arrive.
  ListQuery query{.max_keys = kScannedPerStep, .end_before = job->key, .reverse = true};
  if (!job->key.empty()) query.after_version = job->version;
  if (job->key.empty()) CO_TRY(co_await forget_replicas(&context->core, ref.id));
  // No write that follows the old rules may slip in behind the scan.
  for (Id128 id = ref.range().next; job->key.empty() && !id.is_zero();) {
    CO_TRY(co_await forget_replicas(&context->core, id));
    CO_TRY(id, co_await raise_revision(context->core, ref.id, id, ref.state->record.revision, call));
  }
  CO_TRY(ListResult listed, co_await context->store.list_versions(job->bucket_name, std::move(query), call));
  ScanPage page{*context, *job, call, std::move(listed.objects)};
  Scope markers(context->core.loop);
  for (size_t i = 0; i < page.versions.size(); ++i) {
    if (i == 0 || page.versions[i].key != page.versions[i - 1].key) markers.spawn(&mark_scanned_key, &page, i);
  }
  co_await markers.join();
  CO_TRY(page.outcome);
  job->key = listed.next;
  job->version = listed.next_version;
  job->progress.versions += page.versions.size();
  job->progress.finished = !listed.truncated;
  co_return Result<void>();
}

}  // namespace cairn::object
