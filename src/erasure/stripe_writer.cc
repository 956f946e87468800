#include "erasure/stripe_writer.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "base/reason.h"
#include "engine/geometry.h"
#include "erasure/methods.h"
#include "mem/copy.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::erasure {
namespace {

constexpr uint64_t kStripesInFlight = 2;
// For the last positions of a stripe, once enough others have it. A repair costs k reads, so this is not very short.
constexpr Duration kStragglerTimeout = seconds(2);
// A stripe that needs a hung device would otherwise wait for the whole deadline of its upload.
constexpr Duration kHungTimeout = seconds(10);
constexpr Duration kHungProbeInterval = seconds(1);
constexpr Duration kNoteTimeout = seconds(5);
constexpr Duration kRoomTimeout = seconds(25);
constexpr Duration kRoomRetryInterval = milliseconds(250);

uint32_t count_of(Positions positions) { return static_cast<uint32_t>(std::popcount(positions)); }

uint32_t fragment_bytes_for(const StripeRun& run, std::optional<uint64_t> expected_size) {
  if (!expected_size) return run.striping.fragment_bytes;
  const uint64_t each = (*expected_size - run.size + run.code.data - 1) / run.code.data;
  return static_cast<uint32_t>(
      std::min<uint64_t>(run.striping.fragment_bytes, engine::round_up(each, engine::kUnitBytes)));
}

}  // namespace

StripeWriter::StripeWriter(Stripes& stripes, engine::ChunkId first, std::optional<uint64_t> size, Durability durability,
                           Time deadline, bool background)
    : stripes_(stripes),
      client_(stripes.fragments()),
      run_{.first = first,
           .code = client_.map().code_of(control::pool_of(first)),
           .striping = {stripes.fragment_bytes(), stripes.fragment_bytes()}},
      expected_size_(size),
      needed_(fragments_needed(run_.code, durability)),
      deadline_(deadline),
      background_(background),
      coder_(Coder::for_parity(run_.code)),
      window_(client_.loop(), kStripesInFlight),
      scope_(client_.loop()) {}

Task<Result<void>> StripeWriter::reserve(CancelToken cancel) {
  ASSERT(reserved_bytes_ == 0);
  // The parity, and the caller's block of data, which it holds while it waits for that. Fragments in flight free their
  // memory by themselves.
  const bool resumes = open_ != nullptr;
  const uint64_t left =
      resumes ? mem::kMaxBlock : std::min<uint64_t>(expected_size_.value_or(UINT64_MAX) - run_.size, mem::kMaxBlock);
  const uint64_t block_bytes = *std::ranges::lower_bound(mem::kClassBytes, left);
  const uint64_t fragment_bytes =
      resumes ? run_.striping.last_fragment_bytes : fragment_bytes_for(run_, expected_size_);
  const uint64_t bytes = std::min(run_.code.parity * fragment_bytes + block_bytes, stripes_.write_budget_bytes_);
  Deadline until(client_.loop(), deadline_, cancel);
  CO_TRY(co_await stripes_.write_budget_.take(bytes, until.token()));
  reserved_bytes_ = bytes;
  co_return Result<void>();
}

void StripeWriter::release() { stripes_.write_budget_.give(std::exchange(reserved_bytes_, 0)); }

mem::BufChain StripeWriter::suspend() {
  ASSERT(suspended_parity_bytes_ + suspended_data_bytes_ == 0);
  mem::BufChain state;
  for (mem::BufChain& parity : std::exchange(parity_, {})) state.append(std::move(parity));
  suspended_parity_bytes_ = state.size();
  suspended_data_bytes_ = fragment_.size();
  state.append(std::exchange(fragment_, {}));
  release();
  return state;
}

Task<Result<void>> StripeWriter::restore(mem::BufChain* data, CancelToken cancel) {
  const uint32_t fragment_bytes = run_.striping.last_fragment_bytes;
  if (parity_.empty()) {
    CO_TRY(parity_,
           co_await alloc_fragments(&client_.pool(), run_.code.parity, fragment_bytes, mem::Purpose::client, cancel));
  }
  // Copied, because the parity changes in place, and a cache may share the caller's blocks.
  while (suspended_parity_bytes_ > 0 && !data->empty()) {
    const size_t at = parity_.size() * fragment_bytes - suspended_parity_bytes_;
    const std::span<const std::byte> bytes = data->slices().front().bytes();
    const size_t length = std::min(bytes.size(), fragment_bytes - at % fragment_bytes);
    mem::copy_payload(client_.pool().copied(), parity_[at / fragment_bytes].slice(at % fragment_bytes, length),
                      bytes.first(length));
    data->trim_front(length);
    suspended_parity_bytes_ -= length;
  }
  const size_t length = std::min(data->size(), suspended_data_bytes_);
  fragment_.append(data->split_front(length));
  suspended_data_bytes_ -= length;
  co_return Result<void>();
}

Task<Result<void>> StripeWriter::write(mem::BufChain data, CancelToken cancel) {
  if (suspended_parity_bytes_ + suspended_data_bytes_ > 0) CO_TRY(co_await restore(&data, cancel));
  if (run_.size + data.size() > expected_size_.value_or(kMaxStripes * run_.stripe_bytes())) {
    co_return Error(Errc::invalid_argument, "the data is longer than was announced");
  }
  while (!data.empty()) {
    if (open_ == nullptr) CO_TRY(co_await open_stripe(cancel));
    if (error_) co_return *error_;
    const uint32_t fragment_bytes = run_.striping.last_fragment_bytes;
    mem::BufChain piece = data.split_front(std::min(data.size(), fragment_bytes - fragment_.size()));
    coder_.add(position_, piece, fragment_.size(), parity_);
    run_.size += piece.size();
    fragment_.append(std::move(piece));
    if (fragment_.size() == fragment_bytes && position_ + 1 < run_.code.data) {
      send(std::exchange(fragment_, {}));
    } else if (fragment_.size() == fragment_bytes) {
      close_stripe();
    }
  }
  // Long uploads take turns.
  if (open_ == nullptr && stripes_.write_budget_.has_waiters()) {
    release();
    if (run_.size != expected_size_) CO_TRY(co_await reserve(cancel));
  }
  co_return Result<void>();
}

Task<Result<void>> StripeWriter::open_stripe(CancelToken cancel) {
  CO_TRY(co_await window_.take(1, cancel));
  const uint32_t fragment_bytes = fragment_bytes_for(run_, expected_size_);
  auto parity =
      co_await zeroed_fragments(&client_.pool(), run_.code.parity, fragment_bytes, mem::Purpose::client, cancel);
  // After an error this stripe gets no data. The run must still describe the earlier ones, or they can't be deleted.
  if (error_ || !parity) {
    window_.give();
    if (error_) co_return *error_;
    co_return std::move(parity).error();
  }
  parity_ = *std::move(parity);
  run_.striping.last_fragment_bytes = fragment_bytes;
  position_ = 0;
  open_ = std::make_shared<Flight>(client_.loop(), stripe_id(run_.first, run_.count()), client_.map().epoch);
  Positions down = 0;
  for (uint32_t position = 0; position < run_.code.width(); ++position) {
    const engine::GroupId group = client_.map().group_of_chunk(control::fragment_of(open_->id, position));
    if (client_.is_down(owner_of(client_.map(), group))) down |= position_bit(position);
  }
  // If too few are left, one of them may be back.
  if (run_.code.width() - count_of(down) >= needed_) open_->skipped = down;
  co_return Result<void>();
}

void StripeWriter::send(mem::BufChain bytes) {
  const uint32_t position = position_++;
  if ((open_->skipped & position_bit(position)) != 0) return;
  open_->pending |= position_bit(position);
  scope_.spawn(&StripeWriter::store, this, open_, position, std::move(bytes));
}

void StripeWriter::close_stripe() {
  ASSERT(suspended_parity_bytes_ + suspended_data_bytes_ == 0);
  const size_t parity_bytes = position_ == 0 ? fragment_.size() : run_.striping.last_fragment_bytes;
  while (position_ < run_.code.data) send(std::exchange(fragment_, {}));
  for (const mem::BufChain& parity : std::exchange(parity_, {})) send(parity.slice(0, parity_bytes));
  scope_.spawn(&StripeWriter::conclude, this, std::exchange(open_, nullptr));
}

Task<void> StripeWriter::store(std::shared_ptr<Flight> flight, uint32_t position, mem::BufChain bytes) {
  // Not the caller's token: it may be gone before this ends, and what was sent is better waited for.
  const CallContext context{.deadline = deadline_, .cancel = flight->give_up, .background = background_};
  Loop& loop = client_.loop();
  Result<void> written;
  const Time last_attempt = loop.now() + (std::min(deadline_ - loop.now(), kRoomTimeout) - kStragglerTimeout);
  Backoff backoff(loop, {kRoomRetryInterval}, last_attempt, context.cancel);
  do {
    written = co_await client_.write(control::fragment_of(flight->id, position), bytes, context);
    if (written.reason() != Reason::room_expected || error_) break;
    flight->awaits_room_until = loop.now() + kRoomRetryInterval + kStragglerTimeout;
  } while (co_await backoff.wait());
  bytes.clear();
  flight->pending &= ~position_bit(position);
  if (written) flight->stored |= position_bit(position);
  if (!written && (!flight->error || written.code() == Errc::no_space)) flight->error = written.error();
  may_leave_fragments_ |= client::outcome_unknown(written.code());
  flight->changed.set();
}

bool StripeWriter::can_succeed(const Flight& flight) {
  Positions possible = flight.stored;
  for (const engine::GroupId group : control::set_of_stripe(client_.map(), flight.id)) {
    const Positions own = position_bit(client_.map().groups[group.value].position);
    if ((flight.pending & own) != 0 && !client_.fails_probes(owner_of(client_.map(), group))) possible |= own;
  }
  return count_of(possible) >= needed_;
}

Task<void> StripeWriter::await_fragments(Flight* flight) {
  for (Time until = client_.loop().now() + kHungTimeout; flight->pending != 0;) {
    const bool has_enough = count_of(flight->stored) >= needed_;
    if (has_enough) until = std::min(until, client_.loop().now() + kStragglerTimeout);
    flight->changed.reset();
    Deadline timeout(client_.loop(), flight->give_up.cancelled() ? Time::never() : until);
    if (co_await flight->changed.wait(timeout.token())) continue;
    if (client_.loop().now() < flight->awaits_room_until || (!has_enough && can_succeed(*flight))) {
      until = client_.loop().now() + kHungProbeInterval;
      continue;
    }
    for (const engine::GroupId group : control::set_of_stripe(client_.map(), flight->id)) {
      const control::GroupEntry& entry = client_.map().groups[group.value];
      if ((flight->pending & position_bit(entry.position)) != 0) client_.mark_down(entry.replicas.front());
    }
    flight->give_up.cancel();
  }
}

Task<Result<void>> StripeWriter::secure(Flight* flight) {
  // A full disk must refuse uploads, and not silently cost them their redundancy.
  if (flight->error && flight->error->reason() == Reason::room_expected)
    co_return Error(Errc::busy, fmt::format("{}: try again", methods::kRoomExpectedText));
  if (flight->error && flight->error->code() == Errc::no_space) co_return *flight->error;
  const auto at = [flight](uint32_t position) { return control::fragment_of(flight->id, position); };
  // A replaced owner that is cut off still acknowledges writes, and its successor may have looked for the stripe too
  // early.
  while (const Positions moved =
             moved_since(client_.map(), flight->id, std::exchange(flight->epoch, client_.map().epoch))) {
    const auto results = co_await client_.for_each(
        moved, [&](uint32_t position) { return client_.repair(at(position), {.deadline = deadline_}); });
    for (uint32_t position = 0; position < run_.code.width(); ++position) {
      if ((moved & position_bit(position)) == 0) continue;
      flight->stored =
          results[position] ? flight->stored | position_bit(position) : flight->stored & ~position_bit(position);
    }
  }
  if (count_of(flight->stored) < needed_) {
    co_return Error(Errc::unavailable,
                    fmt::format("a stripe needs {} fragments, and only {} could be stored{}", needed_,
                                count_of(flight->stored), flight->error ? ": " + flight->error->to_string() : ""));
  }
  const Positions lacking = all_positions(run_.code) & ~flight->stored;
  if (lacking == 0) co_return Result<void>();
  stripes_.degraded_writes_.add();
  const CallContext context{.deadline = client_.loop().now() + kNoteTimeout, .overload_deadline = deadline_};
  const auto results = co_await client_.for_each(
      flight->stored, [&](uint32_t position) { return client_.note(at(position), lacking, context); });
  const auto failed = std::ranges::count_if(results, [](const Result<void>& result) { return !result; });
  // So that one of any m positions knows.
  if (count_of(flight->stored) - failed >= needed_) co_return Result<void>();
  co_return Error(Errc::unavailable, "too few positions could be told that a stripe is incomplete");
}

Task<void> StripeWriter::conclude(std::shared_ptr<Flight> flight) {
  co_await await_fragments(flight.get());
  const Result<void> secured = co_await secure(flight.get());
  if (!secured && !error_) error_ = secured.error();
  window_.give();
}

Task<Result<void>> StripeWriter::flush(CancelToken cancel) {
  if (open_ != nullptr && !error_) close_stripe();
  release();
  if (error_) co_return *error_;
  CO_TRY(co_await window_.take(kStripesInFlight, cancel));
  window_.give(kStripesInFlight);
  co_await scope_.join();
  if (error_) co_return *error_;
  co_return Result<void>();
}

Task<void> StripeWriter::close() {
  fragment_.clear();
  parity_.clear();
  release();
  co_await scope_.join();
}

}  // namespace cairn::erasure
