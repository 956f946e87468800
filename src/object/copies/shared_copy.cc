#include "object/copies/shared_copy.h"

#include <string>
#include <utility>
#include <vector>

#include "object/copies/holds.h"
#include "object/losses/loss_watch.h"
#include "object/losses/upload_check.h"
#include "upgrade/formats.h"

namespace cairn::object {
namespace {

// Copying is how users encrypt an object again, so only the same version of the same master key will do.
bool has_same_protection(const Encryption& a, const Encryption& b) {
  return a.mode == b.mode && a.mode != EncryptionMode::customer && a.key_name == b.key_name && a.key_arn == b.key_arn &&
         a.key_version == b.key_version;
}

bool is_same_version(const ObjectInfo& a, const ObjectInfo& b) {
  return a.sequence == b.sequence && a.modified_unix_ns == b.modified_unix_ns && a.size == b.size && a.etag == b.etag;
}

Task<void> release_unused(Core* core, Session* session, Id128 home, DataId hold) {
  if (!co_await release_hold(*core, core->client.group_of_key(home), hold, core->background_call()))
    session->leaked(hold);
}

}  // namespace

Task<std::unique_ptr<SharedCopy>> SharedCopy::make(Core& core, Session& session, Objects& objects, CopySource source,
                                                   Target target, CallContext context) {
  if (source.info.size < kLeastBytes || !upgrade::is_stepped(core.client.map())) co_return nullptr;
  context.bucket = source.bucket->id;
  const std::string& bucket = source.bucket->info.name;
  auto found = co_await objects.find(bucket, {source.info.key, source.info.version}, context);
  if (!found) co_return nullptr;
  const Objects::Found& original = **found;
  // With both indexes in one pool, the holds outlast every record that has one, and a sweep sees all or none of them.
  if (!is_same_version(original.info, source.info) || original.bucket.state->pool != target.destination.index_pool ||
      !has_same_protection(original.record.encryption, target.encryption) ||
      !target.destination.holds(core.client.map(), original.record, original.parts ? &*original.parts : nullptr)) {
    co_return nullptr;
  }
  // A client that renames an object deletes the source next, and health would no longer name it.
  const bool after_loss = (co_await may_have_lost_objects(core, core.call(context))).value_or(true);
  const auto lost = co_await find_lost_run(
      &core, original.runs(), after_loss ? UploadCheck::all_chunks : UploadCheck::corruption, core.call(context));
  if (!lost || *lost) co_return nullptr;

  const Result<DataId> id = co_await session.new_data(target.destination.index_pool, context);
  if (!id) co_return nullptr;
  auto copy = std::make_unique<SharedCopy>(core, session, *std::move(found), *id);
  if (!(co_await copy->add_hold(objects, bucket, context)).value_or(false)) co_return nullptr;
  core.metrics.shared_copies.add();
  co_return copy;
}

Task<Result<bool>> SharedCopy::add_hold(Objects& objects, std::string bucket, CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const Objects::Outcome outcome = co_await try_hold(objects, context);
    if (outcome.unknown) abandon();
    if (outcome.error) co_return *outcome.error;
    // A group that went back to before the hold would delete the data with the source.
    if (!outcome.blocked)
      co_return co_await core_.client.await_copies(core_.client.group_of_key(*home_), core_.loop.now(), context.cancel);
    if (outcome.blocked != Guard::record) co_return false;
    CO_TRY(co_await core_.pause(attempt, context.cancel));
    CO_TRY(auto now, co_await objects.find(bucket, {source_->info.key, source_->info.version}, context));
    if (now->record.data != source_->record.data) co_return false;
    source_ = std::move(now);
  }
  co_return false;
}

Task<Objects::Outcome> SharedCopy::try_hold(Objects& objects, CallContext context) {
  const std::optional<DataHold> existing = source_->record.hold;
  const Id128 home = existing ? existing->home : source_->bucket.id;
  Objects::Outcome outcome;
  if (!existing) {
    outcome = co_await objects.share_data(*source_, id_, context);
  } else if (auto commit = co_await plan_further_hold(core_, *existing, id_, core_.call(context)); commit && *commit) {
    RetryBudget budget(core_.loop, context.deadline);
    outcome = co_await session_.commit(**std::move(commit), id_, core_.client.group_of_key(home), budget);
  } else {
    outcome.error = commit ? Error(Errc::not_found, "the source's hold is gone") : commit.error();
  }
  if (!outcome.error && !outcome.blocked) home_ = home;
  co_return outcome;
}

SharedCopy::~SharedCopy() {
  if (home_) core_.background.spawn(&release_unused, &core_, &session_, *home_, id_);
}

void SharedCopy::abandon() {
  session_.leaked(id_);
  home_.reset();
}

Result<void> SharedCopy::fill(Objects::Replacement& replacement) const {
  ObjectRecord& record = replacement.record;
  record.data = source_->record.data;
  record.encryption = source_->record.encryption;
  record.hold = DataHold{*home_, id_};
  if (!source_->parts) return {};
  // Each record has a part table of its own, which moves with it when the index splits.
  record.data.id = id_;
  record.part_count = source_->record.part_count;
  replacement.parts = &*source_->parts;
  TRY(replacement.table, source_->parts->encode());
  return {};
}

}  // namespace cairn::object
