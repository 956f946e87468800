// The part of Namespace that collects changes in batches and commits them.
#include <algorithm>
#include <utility>

#include "file/leader/keys.h"
#include "file/leader/namespace.h"
#include "reactor/deadline.h"

namespace cairn::file {
namespace {

// One transaction on top of this stays below kv::kMaxBatchBytes.
constexpr size_t kBatchTargetBytes = size_t{192} << 10;
constexpr size_t kMutationOverhead = 64;
constexpr Duration kFullTime = seconds(1);

}  // namespace

Namespace::Batch& Namespace::open_batch() {
  if (batches_.empty() || batches_.back()->closed || batches_.back()->bytes > kBatchTargetBytes) {
    batches_.push_back(std::make_shared<Batch>(context_.loop));
    ++state_.header.sequence;
    state_.header.incarnation = state_.incarnation;
    if (first_batch_ == 0) first_batch_ = state_.header.sequence;
    batches_.back()->header = state_.header;
  }
  return *batches_.back();
}

uint64_t Namespace::finish(Transaction& transaction, bool succeeded) {
  for (const auto& [inode, range] : transaction.ended_writes_) state_.activity.end_write(inode, range);
  const bool changes = succeeded && (!transaction.writes_.empty() || transaction.new_settings_ ||
                                     transaction.completion_ || transaction.header != state_.header);
  if (succeeded && transaction.takes_reserved_) state_.reserve.pop();
  if (changes) {
    state_.header = transaction.header;
    Batch& batch = open_batch();
    const uint64_t number = state_.header.sequence;
    if (transaction.new_settings_) {
      state_.settings = std::move(*transaction.new_settings_);
      transaction.put(std::string(keys::kSettings), state_.settings);
      base_batch_ = number;
    }
    for (kv::Mutation& write : transaction.writes_) {
      state_.cache.write(write.key, write.value, number, !transaction.deferred_);
      const size_t bytes = write.value ? write.value->size() : 0;
      auto [at, added] = batch.writes.try_emplace(std::move(write.key));
      batch.bytes += bytes + (added ? at->first.size() + kMutationOverhead : 0);
      batch.bytes -= at->second ? at->second->size() : 0;
      at->second = std::move(write.value);
    }
    if (transaction.completion_) {
      (transaction.completes_write_ ? completed_writes_ : completions_)
          .add(number, state_.completion_time(context_.loop.now()), *transaction.completion_);
      batch.bytes += sizeof(Completion);
    }
    if (transaction.new_reserved_) state_.reserve.add(*transaction.new_reserved_, number);
    if (transaction.unstable_inode_ != 0) {
      state_.unstable_files[transaction.unstable_inode_] = number;
      context_.unstable_writes.add();
    }
    batch.header = state_.header;
    batch.growth = std::max(batch.growth, transaction.growth_);
    if (!transaction.deferred_) transaction.await(number);
  }
  if (transaction.uses_activity_ && exists()) {
    if (first_batch_ == 0) (void)open_batch();
    transaction.await(first_batch_);
  }
  const uint64_t awaited = std::max(transaction.awaited_batch_, base_batch_);
  // The worker forgets what has expired, and commits deferred changes.
  if (exists() && ((succeeded && transaction.wakes_worker_) || (transaction.uses_activity_ && !workers_.front().runs)))
    wake_workers();
  return awaited;
}

Task<Result<void>> Namespace::confirm(uint64_t batch, CancelToken cancel) {
  if (batch > committed_ && !failure_) {
    const std::shared_ptr<Batch> awaited = batches_[batch - committed_ - 1];
    // A batch that was sent before this call may have been committed before another leader began.
    const bool proves_leadership = !awaited->closed;
    wanted_ = std::max(wanted_, batch);
    start_commits();
    CO_TRY(co_await awaited->done.wait(cancel));
    if (batch <= committed_ && proves_leadership) co_return Result<void>{};
  }
  if (failure_) co_return *failure_;
  const auto stored = co_await store_.get(keys::kHeader, cancel);
  if (!stored) co_return refusal(stored.error(), cancel);
  if (*stored != stored_header_) {
    const Result<Header> header = unseal_record<Header>(stored->value_or(""));
    if (!header || header->incarnation != state_.incarnation)
      fail(Error(Errc::unavailable, "another leader has written"));
  }
  if (failure_) co_return *failure_;
  co_return Result<void>{};
}

void Namespace::start_commits() {
  if (!std::exchange(committing_, true)) context_.background.spawn(&Namespace::commit_batches, shared_from_this());
}

Task<void> Namespace::commit_batches(std::shared_ptr<Namespace> self) {
  while (self->committed_ < self->wanted_) {
    Loop& loop = self->context_.loop;
    if (loop.now() < self->awaits_flush_until_) {
      Deadline deadline(loop, self->awaits_flush_until_, {});
      (void)co_await self->flush_ended_.wait(deadline.token());
    }
    co_await loop.yield();  // The requests of this round join the batch.
    if (self->failure_) break;
    const std::shared_ptr<Batch> batch = self->batches_.front();
    self->state_.expire_leases();  // Notices a stall before the commit drops old completions.
    self->state_.leases.begin_commit();
    const Result<void> committed = co_await self->commit(*batch);
    self->state_.leases.end_commit();
    if (!committed) {
      if (committed.code() == Errc::no_space) self->full_until_ = self->context_.loop.now() + kFullTime;
      self->fail(committed.error());
      break;
    }
    self->committed_ = batch->header.sequence;
    self->state_.reserve.note_committed(self->committed_);
    std::erase_if(self->state_.unstable_files, [&](const auto& file) { return file.second <= self->committed_; });
    self->batches_.pop_front();
    batch->done.set();
  }
  self->committing_ = false;
}

Task<Result<void>> Namespace::commit(Batch& batch) {
  using Kind = kv::Condition::Kind;
  batch.closed = true;
  const std::string header_key(keys::kHeader);
  std::string header = seal_record(batch.header, 0);
  kv::Batch changes{
      .conditions = {{header_key, stored_header_ ? Kind::equals : Kind::absent, stored_header_.value_or("")}},
      .mutations = {{header_key, header}},
      .brings_data = batch.growth == Transaction::Growth::data};
  // After the header, because the last batch of a file system erases it.
  changes.mutations.reserve(batch.writes.size() + 3);
  if (std::exchange(stores_loss_, false)) changes.mutations.push_back({std::string(keys::kLoss), loss_mark_});
  for (auto& [key, value] : batch.writes) changes.mutations.push_back({key, std::move(value)});
  for (CompletionLog* log : {&completions_, &completed_writes_})
    log->write(batch.header.sequence, state_.completion_time(context_.loop.now()), changes.mutations);
  const auto purpose = batch.growth == Transaction::Growth::none ? mem::Purpose::internal : mem::Purpose::client;
  context_.batches.add();
  CO_TRY(co_await store_.write(std::move(changes), purpose, context_.background.token()));
  stored_header_ = std::move(header);
  co_return Result<void>{};
}

void Namespace::fail(const Error& why) {
  if (failure_) return;
  const bool permanent = status_of(why) == Status::io_error && why.code() != Errc::condition_failed;
  failure_ = permanent ? why : Error(Errc::unavailable, "the file system is being reloaded: " + why.to_string());
  for (const auto& batch : batches_) batch->done.set();
  for (WorkerState& worker : workers_) worker.work.set();
  state_.leases.wake_all();
}

}  // namespace cairn::file
