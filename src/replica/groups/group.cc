#include "replica/group.h"

#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "engine/overload.h"
#include "kv/folder_scan.h"
#include "reactor/backoff.h"
#include "replica/solo_log.h"

namespace cairn::replica {
namespace {

constexpr uint64_t kEditsAtOnce = 32;
constexpr Duration kHeldWritePoll = microseconds(500);

// Internal batches may use the store's reserve, for deletes and bookkeeping. One that only copies records must not.
bool is_bulk_insert(const kv::Batch& batch) {
  constexpr size_t kBookkeepingBytes = 32 << 10;
  size_t bytes = 0;
  for (const kv::Mutation& mutation : batch.mutations) {
    if (!mutation.value) return false;
    bytes += mutation.key.size() + mutation.value->size();
  }
  return bytes > kBookkeepingBytes;
}

// Callers take io_error for the loss of what they asked for. When a whole group is down, a restart may bring it back.
Error error_of_stopped_group(Error error) {
  if (error.code() == Errc::io_error) return {Errc::device_fenced, error.message()};
  return error;
}

}  // namespace

Group::Group(Context context, engine::GroupId id)
    : context_(context),
      id_(id),
      leases_(context.loop),
      leases_term_(SoloLog::kTerm),
      latches_(context.loop),
      edits_(context.loop, kEditsAtOnce),
      idle_(context.loop),
      clones_(context.loop),
      settled_(context.loop) {
  idle_.set();
  settled_.set();
}

Group::~Group() { ASSERT(under_way_ == 0); }

std::string Group::store_prefix(engine::GroupId id) {
  // All of one length, so that none is the beginning of another; never the engine's.
  std::string prefix = "g";
  for (int shift = 24; shift >= 0; shift -= 8) prefix += static_cast<char>(id.value >> shift & 0xff);
  static_assert(engine::kEngineKeyByte != 'g');
  return prefix;
}

Task<std::unique_ptr<Group>> Group::open(Context context, engine::GroupId id) {
  std::unique_ptr<Group> group(new Group(context, id));
  const Result<void> recovered = co_await group->recover();
  if (!recovered) {
    // Of a missing device it is said once, and not for each of its groups.
    if (recovered.code() != Errc::device_fenced) {
      LOG(error, "group {} can't serve: {}", id.value, recovered.error().to_string());
    }
    group->failed_ = recovered.error();
  }
  co_return group;
}

Task<Result<void>> Group::recover() {
  // Of a damaged shard nobody knows how much is missing, so it must not be built upon.
  const Result<void> health = context_.shard.health();
  if (health || serves_keys_without_shard()) {
    CO_TRY(kv_, co_await kv::KvMachine::open(context_.loop, context_.store, {.prefix = store_prefix(id_)}));
  }
  CO_TRY(health);
  auto& machine = static_cast<StateMachine&>(*this);
  if (replicated()) {
    const RaftLog::Context to_raft{context_.loop, *context_.clock, context_.shard,   *context_.peers,
                                   machine,       context_.store,  store_prefix(id_)};
    auto log = std::make_unique<RaftLog>(to_raft, id_, context_.raft);
    CO_TRY(co_await log->recover());
    raft_ = log.get();
    log_ = std::move(log);
  } else {
    const engine::Term term = context_.is_copy ? SoloLog::kCopyTerm : SoloLog::kTerm;
    auto log = std::make_unique<SoloLog>(context_.loop, context_.shard, id_, machine, term);
    CO_TRY(co_await log->recover());
    log_ = std::move(log);
  }
  // Not before: a start must end, one way or the other.
  kv_->wait_for_room();
  co_return Result<void>{};
}

Task<Result<void>> Group::apply(Committed entry) {
  if (entry.kind == engine::EntryKind::kv_batch) {
    std::vector<kv::Mutation> mark;
    mark.push_back(context_.shard.applied_mark(id_, entry.index));
    std::string watched = watch_ ? entry.body : std::string();
    CO_TRY(co_await kv_->apply(entry.index.value, std::move(entry.body), std::move(mark)));
    // Not before: who takes the key must find its new value.
    if (watch_ && !watched.empty()) note_changed_keys(watched);
  }
  context_.shard.apply(id_, entry.index);
  co_return Result<void>{};
}

Task<void> Group::close() {
  closing_ = true;
  give_up_waiting();
  if (raft_ != nullptr) raft_->stop();
  co_await quiet();
  if (raft_ != nullptr) co_await raft_->close();
}

Task<void> Group::quiet() {
  while (under_way_ > 0) (void)co_await idle_.wait();
}

Result<void> Group::open_for_calls() const {
  if (closing_) return Error(Errc::unavailable, "the node is stopping");
  if (failed_) return refusal(error_of_stopped_group(*failed_));
  return {};
}

Error Group::refusal(Error why) const {
  if (!replicated() || why.code() == Errc::unavailable || !context_.peers->has_several(id_)) return why;
  if (!failed_ && log_->health() && context_.shard.health()) return why;
  return {Errc::unavailable, "this replica has failed: " + why.to_string()};
}

Result<void> Group::begin_write(WriteContext* write) const {
  if (raft_ != nullptr) raft_->prefetch();
  if (write->tenure == 0) write->tenure = tenure();
  if (context_.metrics.latency.is_active()) write->arrived = std::min(write->arrived, context_.loop.now());
  return may_log(*write);
}

Result<void> Group::may_log(const WriteContext& write) const {
  TRY(serving());
  if (raft_ != nullptr) return raft_->accepts(write);
  // Its client has the map that gives this group more replicas, and this node hasn't yet.
  if (write.tag.is_set() && write.tag.term.value != SoloLog::kTerm.value) {
    return Error(Errc::unavailable, "the write was sent for a different term");
  }
  return {};
}

LeaderHint Group::leader_hint() const {
  if (raft_ != nullptr) return raft_->leader_hint();
  if (replicated()) return {};
  // A single replica becomes member 1.
  return {.leader = raft::MemberId(1), .term = raft::Term(SoloLog::kTerm.value), .floor = {}};
}

Result<WriteOutcome> Group::outcome_of(const WriteTag& tag) {
  TRY(open_for_calls());
  if (raft_ == nullptr) return WriteOutcome::unknown;
  return raft_->outcome_of(tag);
}

Result<void> Group::serving() const {
  TRY(open_for_calls());
  if (frozen_) return Error(Errc::unavailable, "the group is moving to another shard; try again");
  if (!log_->leads()) {
    if (Result<void> health = log_->health(); !health) return refusal(error_of_stopped_group(health.error()));
    return Error(Errc::unavailable, "this replica is not the group's leader");
  }
  return {};
}

GroupStatus Group::status() const {
  GroupStatus status{.group = id_,
                     .leads = false,
                     .term = {},
                     .last_index = {},
                     .applied_index = {},
                     .health = {},
                     .usage = context_.shard.usage()};
  if (log_ != nullptr) {
    status.leads = log_->leads();
    status.term = log_->term();
    status.last_index = log_->last_index();
    status.applied_index = log_->applied_index();
    status.health = log_->health();
  }
  if (failed_) status.health = *failed_;
  if (status.health && kv_ != nullptr) status.health = kv_->room();
  if (status.health) status.health = context_.shard.health();
  return status;
}

Task<Result<void>> Group::before_read(CancelToken cancel) {
  CO_TRY(open_for_calls());
  if (log_->may_read()) co_return Result<void>{};
  Result<void> confirmed = co_await log_->read_barrier(cancel);
  if (!confirmed) co_return refusal(error_of_stopped_group(std::move(confirmed).error()));
  co_return Result<void>{};
}

Task<Result<void>> Group::before_key_read(CancelToken cancel) {
  if (failed_ && !closing_ && serves_keys_without_shard() && kv_ != nullptr) co_return Result<void>{};
  co_return co_await before_read(cancel);
}

Task<Result<void>> Group::propose(engine::Entry&& entry, mem::Purpose purpose, const WriteContext& write) {
  entry.group = id_;
  const CancelToken cancel = write.cancel;
  const auto may_propose = [this] { return raft_ == nullptr || !raft_->holds_writes(); };
  if (!may_propose()) CO_TRY(co_await poll_until(context_.loop, {kHeldWritePoll}, Time::never(), cancel, may_propose));
  if (raft_ != nullptr && raft_->has_old_reports()) CO_TRY(co_await raft_->refresh_reports(cancel));
  const bool is_usual = purpose == mem::Purpose::client && !cancel.cancelled();
  engine::Permit permit = is_usual ? context_.shard.try_admit(entry) : engine::Permit();
  if (!permit) {
    auto admitted = co_await context_.shard.admit(entry, purpose, cancel);
    if (!admitted) {
      context_.metrics.refused.add();
      if (engine::is_of_chunk(entry.kind)) CO_TRY(check_owner(entry.chunk));
      if (admitted.code() == Errc::corrupt && engine::is_of_chunk(entry.kind))
        co_return refusal(co_await redirect_write(entry.chunk, entry.source, std::move(admitted).error()));
      // A replica that no longer leads must not tell its clients that waiting is worthwhile.
      if (engine::is_overload(admitted.error())) CO_TRY(serving());
      co_return refusal(std::move(admitted).error());
    }
    permit = *std::move(admitted);
  }
  CO_TRY(may_log(write));  // it may have waited long
  if (engine::is_of_chunk(entry.kind)) CO_TRY(check_owner(entry.chunk));
  if (purpose == mem::Purpose::client) meter_.count_write(entry.chunk, entry.payload.size());
  if (raft_ != nullptr && purpose == mem::Purpose::client) {
    if (Result<void> room = raft_->followers_have_room(entry.length); !room && context_.shard.takes_space(entry)) {
      context_.metrics.refused.add();
      co_return room;
    }
  }
  const Time start = context_.loop.now();
  context_.metrics.proposals.add();
  if (proposing_++ == 0) settled_.reset();
  const engine::ChunkId chunk = entry.chunk;
  const bool is_measured = write.arrived != Time::never() && entry.kind == engine::EntryKind::chunk_write;
  Result<void> done = co_await log_->propose(std::move(entry), std::move(permit), write);
  if (--proposing_ == 0) settled_.set();
  context_.metrics.propose_us.record_us(static_cast<uint64_t>((context_.loop.now() - start).us()));
  if (is_measured)
    context_.metrics.latency.add_write(chunk, {write.arrived, start, write.durable, context_.loop.now()});
  co_return done;
}

Task<Result<mem::BufChain>> Group::chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                              CancelToken cancel, mem::Purpose purpose, engine::IoClass io_class) {
  const UnderWay under_way(*this);
  LatencyProbe::Read measured(context_.metrics.latency, context_.loop, chunk);
  // As a rule there is nothing to wait for, and that needs no coroutine.
  if (!open_for_calls() || !log_->may_read()) CO_TRY(co_await before_read(cancel));
  CO_TRY(check_owner(chunk));
  measured.start();
  const uint64_t began = tenure();
  auto data = checked(co_await context_.shard.read(chunk, offset, length, cancel, purpose, io_class), began);
  if (io_class == engine::IoClass::client) meter_.count_read(chunk, length, data.code() == Errc::not_found);
  if (raft_ != nullptr && data.code() == Errc::corrupt)
    co_return co_await redirect_read(chunk, std::move(data).error());
  co_return data;
}

Task<Result<uint64_t>> Group::chunk_units(engine::ChunkId chunk, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_read(cancel));
  CO_TRY(check_owner(chunk));
  const uint64_t began = tenure();
  co_return checked(Result<uint64_t>(co_await context_.shard.mapped_units(chunk)), began);
}

Task<Result<engine::ChunkStat>> Group::read_stat(engine::ChunkId chunk, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_read(cancel));
  CO_TRY(check_owner(chunk));
  if (Result<void> health = context_.shard.health(); health.code() == Errc::corrupt) co_return refusal(health.error());
  const auto stat = context_.shard.stat(chunk);
  meter_.count_read(chunk, engine::kPageBytes, !stat);
  if (!stat) co_return Error(Errc::not_found, "no such chunk");
  co_return *stat;
}

Task<Result<mem::BufChain>> Group::read_applied(engine::ChunkId chunk, engine::Extent range, CancelToken cancel,
                                                mem::Purpose purpose) {
  const UnderWay under_way(*this);
  CO_TRY(open_for_calls());
  CO_TRY(check_owner(chunk));
  LatencyProbe::Read measured(context_.metrics.latency, context_.loop, chunk);
  measured.start();
  co_return co_await context_.shard.read(chunk, range.offset, range.length, cancel, purpose);
}

Task<Result<std::vector<engine::ChunkId>>> Group::chunk_list_until(engine::ChunkId after, engine::ChunkId until,
                                                                   size_t limit, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_read(cancel));
  const uint64_t began = tenure();
  co_return checked(co_await list_chunks(after, until, limit, cancel), began);
}

Task<Result<std::vector<engine::ChunkId>>> Group::list_chunks(engine::ChunkId after, engine::ChunkId until,
                                                              size_t limit, CancelToken cancel) {
  std::vector<engine::ChunkId> out;
  while (out.size() < limit) {
    const engine::ListStep step = context_.shard.list_group(id_, after, until, limit - out.size());
    out.insert(out.end(), step.ids.begin(), step.ids.end());
    if (step.reached == until || out.size() == limit) break;
    after = step.reached;
    co_await context_.loop.yield();
    if (cancel.cancelled()) co_return Error(cancel.reason());
  }
  co_return out;
}

Task<Result<std::optional<std::string>>> Group::kv_get(std::string key, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_key_read(cancel));
  const uint64_t began = tenure();
  CO_TRY(or_elsewhere(check_trusted(key)));
  co_return checked(or_elsewhere(co_await kv_->get(std::move(key))), began);
}

Task<Result<kv::ScanResult>> Group::kv_scan(kv::ScanOptions options, CancelToken cancel) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_key_read(cancel));
  const uint64_t began = tenure();
  const auto step = [this](kv::ScanOptions part) { return scan_readable_keys(std::move(part)); };
  co_return checked(or_elsewhere(co_await kv::scan_folders(context_.loop, step, std::move(options))), began);
}

Task<Result<kv::ScanResult>> Group::kv_next_page(kv::ScanCursor* cursor, CancelToken cancel) {
  CO_TRY(kv::ScanResult page, co_await kv_scan(cursor->rest(), cancel));
  CO_TRY(cursor->advance(page));
  co_return page;
}

Task<Result<void>> Group::kv_batch(kv::Batch batch, mem::Purpose purpose, WriteContext write) {
  const UnderWay under_way(*this);
  CO_TRY(co_await before_read(write.cancel));  // conditions are reads
  write.tenure = tenure();
  for (const kv::Condition& condition : batch.conditions) CO_TRY(or_elsewhere(check_trusted(condition.key)));
  const bool changes = !batch.mutations.empty();
  if (batch.brings_data) CO_TRY(room_for_data());
  if (changes && (purpose == mem::Purpose::client || is_bulk_insert(batch))) CO_TRY(kv_->room_to_grow());
  CO_TRY(kv::KvMachine::Admission admission,
         checked(or_elsewhere(co_await kv_->admit(std::move(batch), write.cancel)), write.tenure));
  if (!changes) co_return Result<void>{};
  engine::Entry entry;
  entry.kind = engine::EntryKind::kv_batch;
  entry.body = std::move(admission.body);
  co_return co_await propose(std::move(entry), purpose, write);
}

Result<void> Group::room_for_data() const {
  if (raft_ != nullptr) {
    if (Result<void> room = raft_->followers_have_room(0); room.code() == Errc::no_space) return room;
  }
  const engine::SpaceUsage usage = context_.shard.usage();
  if (usage.free_bytes + usage.freeing_bytes > usage.reserve_bytes) return {};
  return Error(Errc::no_space, "the shard is full: delete data or add a device");
}

Result<LeaseTable*> Group::leases() {
  TRY(open_for_calls());
  if (raft_ != nullptr) {
    // A deposed leader doesn't know the leases that its successor has granted.
    if (!raft_->leads() || !raft_->may_read())
      return Error(Errc::unavailable, "this replica is not the group's leader");
    if (leases_term_ != raft_->term()) {
      leases_.emplace(context_.loop);
      leases_term_ = raft_->term();
    }
  }
  return &*leases_;
}

}  // namespace cairn::replica
