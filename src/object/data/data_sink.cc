#include "object/data/data_sink.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "client/losses.h"
#include "control/sets.h"
#include "object/commits/retry_budget.h"
#include "object/losses/suspect_chunks.h"
#include "object/losses/upload_check.h"
#include "object/placement/coded_data.h"
#include "object/placement/spool.h"

namespace cairn::object {
namespace {

// A wiped device still takes writes, and the map shows only that it is draining. A write has reached a quorum or k+1
// fragments, so the drain of one failed disk costs it no probe.
bool may_need_wiped_device(const control::ClusterMap& map, const DataRef& data, const erasure::StripeWriter* stripes) {
  if (std::ranges::none_of(map.devices, &control::DeviceEntry::draining)) return false;
  const auto draining_in = [&](engine::GroupId group) {
    return static_cast<size_t>(
        std::ranges::count_if(map.groups[group.value].replicas, [&](const control::ReplicaEntry& place) {
          const control::DeviceEntry* device = map.find_device(place.device);
          return device != nullptr && device->draining;
        }));
  };
  if (stripes != nullptr) {
    for (uint32_t number = 0; number < stripes->run().count(); ++number) {
      const auto is_draining = [&](engine::GroupId group) { return draining_in(group) > 0; };
      if (std::ranges::count_if(control::set_of_stripe(map, stripes->run().at(number).id), is_draining) > 1)
        return true;
    }
    return false;
  }
  for (uint32_t number = 0; number < data.chunk_count(); ++number) {
    const engine::GroupId group = map.group_of_chunk(data.id.chunk(number));
    // Replicas beyond the pool's count may not vote yet.
    const size_t voters = std::min<size_t>(map.groups[group.value].replicas.size(), map.replicas_of(data.pool()));
    if (2 * draining_in(group) >= voters) return true;
  }
  return false;
}

Task<Result<void>> check_written_run(const Core* core, DataRef data, UploadCheck level, client::CallContext context) {
  if (core->stripes == nullptr) co_return Result<void>();
  CO_TRY(const auto lost, co_await find_lost_run(core, std::vector<DataRef>(1, data), level, context));
  if (lost) co_return Error(Errc::unavailable, "devices lost or corrupted the data during the write; try again");
  co_return Result<void>();
}

}  // namespace

DataSink::DataSink(Core& core, Session& session, DataId id, CallContext context, size_t hold_bytes)
    : state_(std::make_shared<State>(core, session, id)),
      context_(context),
      hold_bytes_(hold_bytes),
      index_pool_(DataRef{.id = id}.pool()) {}

DataSink::~DataSink() {
  if (state_ == nullptr || state_->size == 0) return;
  Scope& background = state_->core.background;
  background.spawn(&DataSink::delete_all, std::move(state_));
}

Task<Result<bool>> DataSink::move_to(control::PoolId pool, std::optional<uint64_t> size,
                                     erasure::Durability durability) {
  ASSERT(data().size == 0 && state_->stripes == nullptr);
  const Core& core = state_->core;
  if (pool.value >= core.client.map().pools.size())
    co_return Error(Errc::unavailable, "this node's cluster map doesn't have the bucket's pool yet");
  if (!core.client.map().code_of(pool)) {
    CO_TRY(co_await state_->session.share_pool(pool, context_));
    CO_TRY(const DataId id, co_await state_->session.new_data(pool, context_));
    state_->set_id(id);
    co_return true;
  }
  CO_TRY(const DataId id, co_await state_->session.new_data(pool, context_));
  const SettledData::Hold hold(state_->session.settled_data(id), id);
  if (!co_await core.stripes->can_store(id.chunk(0), size, durability, context_.cancel)) co_return false;
  auto stripes = std::make_unique<erasure::StripeWriter>(*core.stripes, id.chunk(0), size, durability,
                                                         context_.deadline, context_.background);
  CO_TRY(co_await stripes->reserve(context_.cancel));
  state_->set_id(id);
  state_->stripes = std::move(stripes);
  state_->first_epoch = core.client.epoch();
  state_->unchecked_since = core.loop.now();
  co_return true;
}

DataRef DataSink::data() const {
  return {.id = state_->id,
          .size = state_->size + spooled_bytes_ + held_.size(),
          .striping = state_->stripes && state_->size > 0 ? state_->stripes->run().striping : erasure::Striping()};
}

void DataSink::keep() {
  if (state_->stripes && state_->stripes->may_leave_fragments()) state_->session.leaked(state_->id);
  state_.reset();
}

void DataSink::abandon() {
  state_->core.metrics.unknown_outcomes.add();
  if (state_->size > 0) state_->session.leaked(state_->id);
  state_.reset();
}

Task<Result<void>> DataSink::write(mem::BufChain data) {
  ASSERT(state_ != nullptr);
  // Only the last write may end inside a page: the next one would have to start there.
  ASSERT((state_->size + spooled_bytes_ + held_.size()) % engine::kPageBytes == 0);
  held_.append(std::move(data));
  if (state_->size + spooled_bytes_ + held_.size() <= hold_bytes_) co_return Result<void>{};
  co_return co_await send(std::exchange(held_, {}));
}

Task<Result<void>> DataSink::pause() {
  if (state_->stripes == nullptr || spool_ != nullptr) co_return Result<void>{};
  CO_TRY(const DataId id, co_await state_->session.new_data(index_pool_, context_));
  spool_ = std::make_unique<Spool>(state_->core, state_->session, id, context_);
  co_return co_await spool_->append(state_->stripes->suspend());
}

Task<Result<void>> DataSink::resume() {
  const Result<void> replayed = co_await spool_->replay(*state_->stripes);
  if (!replayed) state_->error = replayed.error();
  spool_.reset();
  spooled_bytes_ = 0;
  state_->size = state_->stripes->run().size;
  co_return replayed;
}

Task<Result<void>> DataSink::send_coded(mem::BufChain data) {
  if (state_->error) co_return *state_->error;
  if (spool_ != nullptr) {
    spooled_bytes_ += data.size();
    CO_TRY(co_await spool_->append(std::move(data)));
    const uint64_t stripe_bytes = state_->stripes->run().stripe_bytes();
    if (state_->size % stripe_bytes + spooled_bytes_ < stripe_bytes) co_return Result<void>{};
    co_return co_await resume();
  }
  const Result<void> written = co_await state_->stripes->write(std::move(data), context_.cancel);
  state_->size = state_->stripes->run().size;
  co_return written;
}

Task<Result<void>> DataSink::send(mem::BufChain data) {
  client::Client& client = state_->core.client;
  if (state_->stripes) {
    if (context_.background) CO_TRY(co_await client.await_turn(data.size(), context_.cancel));
    co_return co_await send_coded(std::move(data));
  }
  while (!data.empty()) {
    const uint64_t most = context_.background ? client.background_piece_bytes() : kPieceBytes;
    const Piece piece = piece_at(state_->id, state_->size, std::min<uint64_t>(data.size(), most));
    if (context_.background) CO_TRY(co_await client.await_turn(piece.length, context_.cancel));
    CO_TRY(co_await state_->window.take(piece.length, context_.cancel));
    if (state_->error) {
      state_->window.give(piece.length);
      co_return *state_->error;
    }
    state_->size += piece.length;
    state_->core.background.spawn(&DataSink::write_piece, state_, piece, data.split_front(piece.length),
                                  context_.deadline, context_.background);
  }
  co_return Result<void>{};
}

Task<void> DataSink::write_piece(std::shared_ptr<State> state, Piece piece, mem::BufChain data, Time deadline,
                                 bool background) {
  for (RetryBudget budget(state->core.loop, deadline);;) {
    // Not the caller's token: it may be gone before this ends, and what was sent is better waited for.
    const Result<void> written = co_await state->core.client.chunk_write(
        piece.chunk, piece.offset, data, {.deadline = budget.deadline(), .background = background});
    // Nobody writes other bytes there, so a write whose response was lost may be repeated.
    if (budget.take(written.code()) && !state->core.background.token().cancelled()) {
      state->session.leaked(state->id);  // The lost write may still arrive after the chunk has been deleted.
      continue;
    }
    if (client::out_of_service(written.code()) || written.code() == Errc::unavailable ||
        written.code() == Errc::timed_out) {
      state->session.avoid(state->core.client.group_of_chunk(piece.chunk));  // so that the next try succeeds
    }
    // The write may have brought a newer map, whose losses came before it.
    if (!state->first_epoch) state->first_epoch = state->core.client.epoch();
    if (!state->unchecked_since) state->unchecked_since = state->core.loop.now();
    if (!written && !state->error) state->error = written.error();
    break;
  }
  // Before whoever waits for the window goes on to allocate the next piece.
  data.clear();
  state->window.give(piece.length);
}

Task<Result<void>> DataSink::flush(Corruption corruption) {
  ASSERT(state_ != nullptr);
  if (!held_.empty()) CO_TRY(co_await send(std::exchange(held_, {})));
  if (spool_ != nullptr) CO_TRY(co_await resume());
  if (state_->stripes && !state_->error) CO_TRY(co_await state_->stripes->flush(context_.cancel));
  CO_TRY(co_await state_->window.take(kWindowBytes, context_.cancel));
  state_->window.give(kWindowBytes);
  if (state_->error) co_return *state_->error;
  CO_TRY(check_still_stored());
  if (corruption != Corruption::check || state_->size == 0) co_return Result<void>();
  const Core& core = state_->core;
  const std::optional<Time> since = state_->unchecked_since;
  if (since && core.loop.now() - *since >= kCorruptionCheckAge) {
    CO_TRY(co_await check_corruption());
    co_return check_still_stored();
  }
  if (!may_need_wiped_device(core.client.map(), data(), state_->stripes.get())) co_return Result<void>();
  const Result<void> checked = co_await check_written_run(&core, data(), UploadCheck::holders, core.call(context_));
  // Steers the client's retry to another group.
  if (checked.code() == Errc::unavailable && !state_->stripes && data().chunk_count() == 1)
    state_->session.avoid(core.client.group_of_chunk(state_->id.chunk(0)));
  CO_TRY(checked);
  co_return check_still_stored();
}

Task<Result<void>> DataSink::check_corruption() {
  const Core& core = state_->core;
  CO_TRY(co_await check_written_run(&core, data(), UploadCheck::corruption, core.call(context_)));
  state_->unchecked_since = core.loop.now();
  co_return Result<void>();
}

// The search for lost objects and the removal of a pool go by records, and this data has none yet.
Result<void> DataSink::check_still_stored() const {
  if (state_->size == 0) return {};
  const client::Client& client = state_->core.client;
  const control::ClusterMap& map = client.map();
  const DataRef stored = data();
  if (stored.pool().value < map.pools.size() && map.pools[stored.pool().value].removed)
    return Error(Errc::unavailable, "the pool was removed during the write; try again");
  const uint64_t since = state_->first_epoch.value_or(0);
  if (since == client.epoch()) return {};
  const auto had_loss = [&](engine::GroupId group) { return client::last_loss(client, group) > since; };
  const uint32_t count = state_->stripes ? state_->stripes->run().count() : stored.chunk_count();
  for (uint32_t number = 0; number < count; ++number) {
    const bool may_be_lost =
        state_->stripes
            ? std::ranges::any_of(control::set_of_stripe(map, state_->stripes->run().at(number).id), had_loss)
            : had_loss(client.group_of_chunk(stored.id.chunk(number)));
    if (may_be_lost) return Error(Errc::unavailable, "the pool lost data during the write; try again");
  }
  return {};
}

Task<void> DataSink::discard() {
  spool_.reset();
  if (state_ == nullptr || state_->size == 0) co_return;
  co_await delete_all(std::move(state_));
}

Task<void> DataSink::delete_all(std::shared_ptr<State> state) {
  // Writes under way first: a write that overtakes its delete would stay forever.
  (void)co_await state->window.take(kWindowBytes);
  state->window.give(kWindowBytes);
  bool unsure = state->error && client::outcome_unknown(state->error->code());
  DataRef data{.id = state->id, .size = state->size};
  if (state->stripes) {
    co_await state->stripes->close();
    unsure = state->stripes->may_leave_fragments();
    data.striping = state->stripes->run().striping;
  }
  const Result<void> deleted = co_await delete_chunks(state->core, data);
  if (!deleted || unsure) {
    LOG(debug, "the data of an uncommitted write is left for the next sweep: {}",
        deleted ? "a write may still arrive" : deleted.error().to_string());
    state->session.leaked(state->id);
    // Too few fragments can't be repaired, so health would report their corruption until that sweep.
    if (data.striping && !state->core.background.token().cancelled()) (void)co_await queue_delete(state->core, data);
  }
  state->core.metrics.discarded.add();
}

Task<Result<void>> delete_chunks(const Base& base, DataRef data) {
  if (data.striping) co_return co_await delete_stripes(base, data);
  for (uint32_t number = 0; number < data.chunk_count(); ++number) {
    CO_TRY(co_await base.client.chunk_delete(data.id.chunk(number), base.background_call()));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
