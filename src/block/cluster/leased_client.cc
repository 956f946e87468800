#include "block/leased_client.h"

#include <algorithm>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/reason.h"
#include "block/cluster/cluster_records.h"
#include "client/backlogs.h"
#include "client/losses.h"
#include "client/srpc_client_call.h"
#include "control/placement.h"
#include "engine/overload.h"
#include "reactor/deadline.h"
#include "reactor/renewed_deadline.h"
#include "reactor/turn.h"
#include "replica/late_writes.h"
#include "replica/write_check.h"

namespace cairn::block {
namespace {

constexpr Duration kStuckAfter = milliseconds(500);
static_assert(kStuckAfter + kGatewayLease + kLeaseMargin < replica::LateWrites::kWindow);
// Beyond kLeasedCallTime, the host may have repeated a write through another gateway. The leader detects that only if
// the attempts arrive within its window. The network can delay one until it has timed out and its lease has ended.
constexpr Duration kLongestAttemptGap = seconds(5);
static_assert(engine::kOverloadedWriteWait < kLongestAttemptGap);
constexpr Duration kOverloadedAttemptTime = seconds(15);
static_assert(kLongestAttemptGap + kOverloadedAttemptTime + kGatewayLease + kLeaseMargin <
              replica::LateWrites::kWindow);
constexpr Duration kWriteCheckTime = seconds(25);
static_assert(kWriteCheckTime + kLeasedCallTime + kGatewayLease + kLeaseMargin < replica::LateWrites::kLongWindow);
constexpr Duration kWriteCheckPause = milliseconds(100);
// A small write costs a hard disk a seek too, so a send window has room for only 32 writes.
constexpr uint64_t kSmallestWindowShare = client::Backlogs::kWindowBytes / 32;
constexpr Duration kWindowPoll = milliseconds(500);
constexpr Duration kReadAgainPause = milliseconds(20);

// The request may still be on its way, or wait at a server. Other unknown outcomes are a server's final answer: what it
// has proposed is ordered before everything that comes later.
bool may_start_later(Errc code) {
  return code == Errc::closed || code == Errc::timed_out || code == Errc::cancelled || code == Errc::protocol_error ||
         code == Errc::unknown;
}

bool is_refused_for_other_requests(const Error& error) {
  return engine::is_overload(error) || error.reason() == Reason::queue_full || error.reason() == Reason::late_write;
}

Error no_lease() { return {Errc::unavailable, "this gateway has no lease: it can't reach a quorum of the cluster"}; }

Error outcome_lost() { return {Errc::timed_out, "the outcome of the write is unknown; it can't take effect later"}; }

// Ends one attempt at a change: when the lease lapses, or at `stuck_at` if its host has gone by then or goes later.
// Giving up an attempt costs the whole gateway its name, so a change that is about to finish is left to.
class AttemptLimit {
 public:
  AttemptLimit(Loop& loop, CancelToken lapse, CancelToken abandoned, Time stuck_at)
      : loop_(loop),
        stuck_at_(stuck_at),
        timer_(&end, this),
        on_lapse_(lapse, &end, this),
        on_abandoned_(abandoned, &end_when_stuck, this) {
    if (lapse.cancelled()) end(this);
    if (abandoned.cancelled()) end_when_stuck(this);
  }
  AttemptLimit(const AttemptLimit&) = delete;
  AttemptLimit& operator=(const AttemptLimit&) = delete;
  ~AttemptLimit() { loop_.disarm(timer_); }

  CancelToken token() { return source_; }

 private:
  static void end(void* self) { static_cast<AttemptLimit*>(self)->source_.cancel(); }
  static void end_when_stuck(void* self) {
    auto& limit = *static_cast<AttemptLimit*>(self);
    limit.loop_.arm(limit.timer_, limit.stuck_at_);
  }

  Loop& loop_;
  const Time stuck_at_;
  CancelSource source_;
  Timer timer_;
  CancelCallback on_lapse_;
  CancelCallback on_abandoned_;
};

}  // namespace

class LeasedClient::InFlight {
 public:
  explicit InFlight(LeasedClient& client) : client_(client) { ++client_.in_flight_; }
  InFlight(const InFlight&) = delete;
  InFlight& operator=(const InFlight&) = delete;
  ~InFlight() {
    if (--client_.in_flight_ == 0 && client_.aborting_) client_.notify();
  }

 private:
  LeasedClient& client_;
};

// A change's share of the send window of a reactor with a backlog. A change can wait here for minutes, whereas an
// attempt that times out at its leader has an unknown outcome, which costs the gateway its name.
class LeasedClient::WindowShare {
 public:
  WindowShare(LeasedClient& client, engine::ChunkId chunk) : client_(client), chunk_(chunk) {}

  // Only a write that its leader can vouch for may become overdue here.
  bool is_needed() const {
    return client_.leased_.has_met_overload() && !turn_ && client_.usable() && control::VersionedChunk::is(chunk_);
  }
  // True if it has waited. It returns without a share when the backlog stops moving, so that faults time out as usual.
  Task<bool> take(uint32_t length, CallContext context) {
    place_ = client_.leased_.leader_place(chunk_);
    Semaphore* window = client_.leased_.send_window(place_);
    if (window == nullptr) co_return false;
    const uint64_t bytes = std::clamp<uint64_t>(length, kSmallestWindowShare, engine::kChunkBytes);
    const bool must_wait = !window->try_take(bytes);
    if (must_wait) {
      const Time since = client_.loop_.now();
      RenewedDeadline until(client_.loop_, kWindowPoll, context.deadline, context.abandoned, [&] {
        return client_.usable() && !context.cancel.cancelled() && client_.leased_.has_backlog_at(place_);
      });
      if (!co_await window->take(bytes, until.token())) co_return true;
      is_slow_ = client_.loop_.now() - since >= client::Backlogs::kSlowCall;
    }
    turn_.emplace(*window, bytes);
    co_return must_wait;
  }
  // The window keeps each call short, which would hide the backlog from the client.
  void note_success() {
    if (is_slow_) client_.leased_.note_overload(place_);
  }

 private:
  LeasedClient& client_;
  const engine::ChunkId chunk_;
  control::ReplicaEntry place_{};
  bool is_slow_ = false;
  std::optional<Turn> turn_;
};

LeasedClient::LeasedClient(client::Client& direct, const client::SrpcClient::Context& context, control::ClusterMap map,
                           const srpc::KeyRing* keys, std::function<void(Id128)> on_unknown)
    : loop_(context.loop),
      direct_(direct),
      leased_(context, std::move(map), {.keys = keys}),
      on_unknown_(std::move(on_unknown)),
      lapse_(std::make_shared<CancelSource>()),
      expiry_([](void* self) { static_cast<LeasedClient*>(self)->lapse_->cancel(); }, this),
      changed_(loop_),
      scope_(loop_) {}

Task<void> LeasedClient::close() {
  set_lease({});
  co_await abort();
  co_await scope_.close();
  co_await leased_.close();
}

void LeasedClient::notify() {
  changed_.set();
  changed_.reset();
}

void LeasedClient::set_lease(const DataLease& lease) {
  ASSERT(!lease.name.is_zero() || lease.until == Time{});
  const bool renamed = lease.name != lease_.name;
  clustered_ = true;
  lease_ = lease;
  loop_.disarm(expiry_);
  if (renamed || lease.until <= loop_.now()) lapse_->cancel();
  if (lease.until > loop_.now()) {
    if (lapse_->cancelled()) lapse_ = std::make_shared<CancelSource>();
    loop_.arm(expiry_, lease.until);
  }
  if (renamed && !std::exchange(renaming_, true)) scope_.spawn(&LeasedClient::rename, this);
  notify();
}

Task<void> LeasedClient::rename() {
  // The changes that were just cancelled leave the client first.
  co_await loop_.yield();
  co_await leased_.close();
  if (!lease_.name.is_zero()) leased_.open_again(lease_.name);
  renaming_ = false;
  notify();
}

Task<void> LeasedClient::abort() {
  ASSERT(lease_.name.is_zero());
  aborting_ = true;
  notify();
  while (in_flight_ > 0) (void)co_await changed_.wait();
}

Task<Result<void>> LeasedClient::wait_usable(CallContext context) {
  Deadline until(loop_, context.deadline, context.cancel);
  while (!usable()) {
    if (aborting_) co_return no_lease();
    if (!co_await changed_.wait(until.token())) {
      co_return context.cancel.cancelled() ? Error(context.cancel.reason()) : no_lease();
    }
  }
  co_return Result<void>{};
}

Task<void> LeasedClient::fence(Id128 name) {
  if (name == lease_.name) on_unknown_(name);
  while (name == lease_.name) (void)co_await changed_.wait();
  (void)co_await loop_.sleep_until(lease_.earlier_until + kLeaseMargin);
}

Task<bool> LeasedClient::check_overdue(engine::ChunkId chunk, engine::Extent range, Time* checked,
                                       CallContext context) {
  if (*checked >= context.deadline) co_return false;
  const Id128 name = lease_.name;
  const std::shared_ptr<CancelSource> lapse = lapse_;
  AttemptLimit limit(loop_, *lapse, context.abandoned, loop_.now());
  const auto may_write = [&] {
    return usable() && name == lease_.name && !context.abandoned.cancelled() && !context.cancel.cancelled() &&
           loop_.now() < context.deadline;
  };
  while (may_write() && leased_.has_met_overload()) {
    // An attempt before the timeout could follow the group to a leader that has not been asked.
    const Time ask_at = std::max(*checked, loop_.now() + kWriteCheckPause);
    if (!co_await loop_.sleep_until(ask_at, limit.token())) break;
    const client::SrpcClient::Leadership leadership = leased_.leadership_of(chunk);
    const Time until = std::min(context.deadline, ask_at + kWriteCheckTime);
    // The leader counts back from the request's arrival, which may be as late as its deadline.
    const Duration period = until - *checked + milliseconds(1);
    if (period > replica::LateWrites::kHistory) break;
    srpc::Message<replica::methods::WriteCheckRequest> request{
        .meta = {.group = {},
                 .chunk = chunk,
                 .offset = range.offset,
                 .length = range.length,
                 .period_ms = static_cast<uint32_t>(period.us() / 1000),
                 .term = leadership.latest_term}};
    const auto reply = co_await leased_.call_leader<replica::methods::WriteCheck>(
        leadership.group, &request, {.deadline = until, .cancel = limit.token()});
    if (reply.reason() == Reason::queue_full) continue;
    if (reply.code() == Errc::timed_out && may_write() && leased_.has_backlog_at(leased_.leader_place(chunk))) continue;
    if (!reply || loop_.now() > until || !may_write() || leadership != leased_.leadership_of(chunk)) break;
    *checked = ask_at;
    co_return true;
  }
  co_return false;
}

template <typename Attempt>
Task<Result<void>> LeasedClient::change(engine::ChunkId chunk, engine::Extent range, Attempt attempt, Repeat repeat,
                                        CallContext context) {
  const InFlight in_flight(*this);
  const Time callers_deadline = context.deadline;
  context.deadline = std::min({context.deadline, context.retry_until, loop_.now() + kLeasedCallTime});
  const auto next_deadline = [&] {
    return std::clamp(loop_.now() + kOverloadedAttemptTime, context.deadline, callers_deadline);
  };
  Time attempt_deadline = next_deadline();
  const Time stuck_at = loop_.now() + kStuckAfter;
  const uint64_t planned_epoch = direct_.epoch();
  Time checked = context.deadline;  // The host has not repeated the write on another path before this time.
  bool needs_check = loop_.now() >= context.retry_until;
  const CallContext waiting{.deadline = callers_deadline, .cancel = context.cancel, .abandoned = context.abandoned};
  WindowShare share(*this, chunk);
  for (bool in_doubt = false;;) {
    if (share.is_needed() && co_await share.take(range.length, waiting)) {
      needs_check = needs_check || loop_.now() >= context.deadline;
      attempt_deadline = next_deadline();
    }
    if (std::exchange(needs_check, false)) {
      if (!co_await check_overdue(chunk, range, &checked, waiting))
        co_return in_doubt ? outcome_lost() : Error(Errc::busy, "the write has waited too long: send it again");
      attempt_deadline = std::min(loop_.now() + kLeasedCallTime, callers_deadline);
    }
    if (!usable()) {
      if (auto waited = co_await wait_usable(context); !waited) co_return in_doubt ? outcome_lost() : waited.error();
    }
    if (context.cancel.cancelled()) co_return Error(context.cancel.reason());
    if (context.abandoned.cancelled() && loop_.now() >= stuck_at) {
      co_return in_doubt ? outcome_lost() : Error(Errc::unavailable, "the host has aborted this write");
    }
    if (client::has_lost_data_since(leased_, chunk, planned_epoch)) {
      co_return in_doubt ? outcome_lost() : Error(Errc::busy, "the group has lost writes: send this one again");
    }
    const Id128 name = lease_.name;
    const std::shared_ptr<CancelSource> lapse = lapse_;
    AttemptLimit limit(loop_, *lapse, context.abandoned, stuck_at);
    const CallContext leased{.deadline = attempt_deadline,
                             .cancel = limit.token(),
                             .trace = context.trace,
                             .abandoned = context.abandoned,
                             .retry_until = context.deadline,
                             .background = context.background};
    const Time sent = loop_.now();
    std::optional<client::SrpcClient::Leadership> sent_to;
    if (attempt_deadline > context.deadline) sent_to = leased_.leadership_of(chunk);
    Result<void> done = co_await attempt(leased);
    if (done) share.note_success();
    if (!done && engine::is_overload(done.error()) && !context.abandoned.cancelled() &&
        loop_.now() < std::clamp(sent + kLongestAttemptGap, context.deadline, callers_deadline)) {
      // Another leader does not know what was written while this attempt waited.
      if (loop_.now() >= context.deadline && sent_to != leased_.leadership_of(chunk)) co_return done;
      checked = std::max(checked, sent);
      attempt_deadline = next_deadline();
      continue;
    }
    needs_check = !done && is_refused_for_other_requests(done.error()) && !context.abandoned.cancelled();
    if (needs_check) continue;
    if (done.code() == Errc::unavailable && limit.token().cancelled() && loop_.now() < context.deadline) continue;
    if (!may_start_later(done.code())) co_return done;
    in_doubt = true;
    co_await fence(name);
    if (repeat == Repeat::no || loop_.now() >= context.deadline) co_return outcome_lost();
  }
}

template <auto kCall, typename Leased, typename... Args>
auto LeasedClient::route(Leased leased, Args&&... args) {
  return clustered_ ? leased(std::forward<Args>(args)...) : (direct_.*kCall)(std::forward<Args>(args)...);
}

template <auto kCall, typename... Args>
Task<Result<void>> LeasedClient::submit(engine::ChunkId chunk, engine::Extent range, Repeat repeat, CallContext context,
                                        Args&&... args) {
  const auto leased = [&](Args&&... passed, CallContext whole) {
    // Each attempt gets its own copy of the data's references.
    auto attempt = [this, ... kept = std::forward<Args>(passed)](CallContext call) {
      return (leased_.*kCall)(std::remove_cvref_t<Args>(kept)..., call);
    };
    return change(chunk, range, std::move(attempt), repeat, whole);
  };
  return route<kCall>(leased, std::forward<Args>(args)..., context);
}

template <typename T, typename Attempt>
Task<Result<T>> LeasedClient::read(Attempt attempt, CallContext context) {
  const InFlight in_flight(*this);
  context.retry_until = Time::never();
  context.time_out_unless_overloaded(loop_.now() + kLeasedCallTime);
  for (;;) {
    if (!usable()) CO_TRY(co_await wait_usable(context));
    const Id128 name = lease_.name;
    Result<T> found = co_await attempt(context);
    // A read that has used up its timeout at a busy disk must still outlast a renewal of the lease, or a new name.
    if ((!usable() || name != lease_.name) && has_met_overload())
      context.deadline = std::min(context.last_deadline(), loop_.now() + kLeasedCallTime);
    if (found.code() != Errc::closed && (found.code() != Errc::unavailable || name == lease_.name)) {
      // Without a lease, the layer that was read may have become a snapshot meanwhile.
      if (!usable()) CO_TRY(co_await wait_usable(context));
      co_return found;
    }
    if (loop_.now() >= context.deadline) co_return Error(Errc::unavailable, found.error().message());
    CO_TRY(co_await loop_.sleep(kReadAgainPause, context.cancel));
  }
}

std::optional<client::Client::Leader> LeasedClient::presumed_leader(engine::GroupId group) {
  const auto leased = [this](engine::GroupId id) { return usable() ? leased_.presumed_leader(id) : std::nullopt; };
  return route<&Client::presumed_leader>(leased, group);
}

Task<Result<void>> LeasedClient::chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                             CallContext context) {
  const engine::Extent range{offset, static_cast<uint32_t>(data.size())};
  return submit<&Client::chunk_write>(chunk, range, Repeat::yes, context, chunk, offset, std::move(data));
}

Task<Result<mem::BufChain>> LeasedClient::chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                                     CallContext context) {
  const auto leased = [&](const auto&...) {
    return read<mem::BufChain>([=, this](CallContext call) { return leased_.chunk_read(chunk, offset, length, call); },
                               context);
  };
  return route<&Client::chunk_read>(leased, chunk, offset, length, context);
}

Task<Result<uint64_t>> LeasedClient::chunk_units(engine::ChunkId chunk, CallContext context) {
  const auto leased = [&](const auto&...) {
    return read<uint64_t>([=, this](CallContext call) { return leased_.chunk_units(chunk, call); }, context);
  };
  return route<&Client::chunk_units>(leased, chunk, context);
}

Task<Result<void>> LeasedClient::chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                              CallContext context) {
  const engine::Extent range{offset, static_cast<uint32_t>(data.size())};
  return submit<&Client::chunk_update>(chunk, range, Repeat::yes, context, chunk, offset, std::move(data));
}

// A second attempt would report the first one's write as a mismatch.
Task<Result<void>> LeasedClient::chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                                         mem::BufChain data, CallContext context) {
  const engine::Extent range{offset, static_cast<uint32_t>(data.size())};
  return submit<&Client::chunk_compare_and_write>(chunk, range, Repeat::no, context, chunk, offset, std::move(expected),
                                                  std::move(data));
}

Task<Result<void>> LeasedClient::chunk_zero(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  return submit<&Client::chunk_zero>(chunk, range, Repeat::yes, context, chunk, range);
}

Task<Result<void>> LeasedClient::chunk_discard(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  return submit<&Client::chunk_discard>(chunk, range, Repeat::yes, context, chunk, range);
}

Task<Result<void>> LeasedClient::chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CallContext context) {
  const auto leased = [&](const auto&...) {
    context.abandoned = {};  // It changes no data, and other hosts' writes may wait for it.
    context.retry_until = Time::never();
    return change(
        chunk, {}, [=, this](CallContext call) { return leased_.chunk_clone(source, chunk, call); }, Repeat::yes,
        context);
  };
  return route<&Client::chunk_clone>(leased, source, chunk, context);
}

Task<Result<void>> LeasedClient::chunk_clone_range(engine::ChunkId source, engine::ChunkId chunk, engine::Extent range,
                                                   CallContext context) {
  return submit<&Client::chunk_clone_range>(chunk, range, Repeat::yes, context, source, chunk, range);
}

Task<Result<void>> LeasedClient::chunk_delete(engine::ChunkId chunk, CallContext context) {
  return submit<&Client::chunk_delete>(chunk, {0, engine::kChunkBytes}, Repeat::yes, context, chunk);
}

Task<Result<std::vector<engine::ChunkId>>> LeasedClient::chunk_list(engine::GroupId group, engine::ChunkId after,
                                                                    size_t limit, CallContext context) {
  return route<&Client::chunk_list>(std::bind_front(&LeasedClient::list, this), group, after, limit, context);
}

Task<Result<std::vector<engine::ChunkId>>> LeasedClient::list(engine::GroupId group, engine::ChunkId after,
                                                              size_t limit, CallContext context) {
  auto listed = co_await read<std::vector<engine::ChunkId>>(
      [=, this](CallContext call) { return leased_.chunk_list(group, after, limit, call); }, context);
  if (!listed || leased_.map().range_of(group).last >= direct_.map().range_of(group).last) co_return listed;
  // The list omits the chunks of a split that map() lacks, so the caller would not look for them in the new group.
  // The direct client learns of the split from its own request.
  co_return co_await read<std::vector<engine::ChunkId>>(
      [=, this](CallContext call) { return direct_.chunk_list(group, after, limit, call); }, context);
}

}  // namespace cairn::block
