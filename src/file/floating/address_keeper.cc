#include "file/floating/address_keeper.h"

#include <algorithm>
#include <utility>

#include "base/log.h"

namespace cairn::file {
namespace {

constexpr Duration kRoundInterval = milliseconds(500);
constexpr Duration kIdleRoundInterval = seconds(2);  // without any address
constexpr Duration kStoreCallTime = seconds(2);
// After the system group was unavailable, a live holder gets this many rounds to renew.
constexpr uint32_t kSightingsToTakeOver = 3;
// Packets get lost, and the earlier holder's kernel may have kept the address a little longer.
constexpr uint32_t kAnnouncements = 4;

}  // namespace

AddressKeeper::AddressKeeper(Context context)
    : context_(std::move(context)), store_(context_.client), scope_(context_.loop) {}

client::CallContext AddressKeeper::call_context() {
  return {context_.loop.now() + kStoreCallTime, stopping_ ? CancelToken() : scope_.token()};
}

Task<void> AddressKeeper::run() {
  Loop& loop = context_.loop;
  Time listed;
  Time next = loop.now();
  while (co_await loop.sleep_until(next, scope_.token())) {
    const Time began = loop.now();
    const auto all = co_await store_.list(call_context());
    if (all) {
      watch(*all, std::exchange(listed, loop.now()) + kRoundInterval * 2 > loop.now());
      co_await round(*all);
    }
    next = began + (all && all->empty() ? kIdleRoundInterval : kRoundInterval);
  }
}

void AddressKeeper::watch(const std::vector<FloatingAddress>& all, bool follows_at_once) {
  const std::map<std::string, Watched> before = std::exchange(watched_, {});
  for (const FloatingAddress& one : all) {
    const auto known = before.find(one.name);
    Watched& now = watched_[one.name] = {one.record.renewals, context_.loop.now()};
    if (known != before.end() && known->second.renewals == now.renewals)
      now = {now.renewals, known->second.since, follows_at_once ? known->second.sightings + 1 : 0};
  }
}

bool AddressKeeper::is_abandoned(const FloatingAddress& one, size_t own) const {
  const Watched& watched = watched_.at(one.name);
  const Duration silence = context_.loop.now() - watched.since;
  // A node that has none gets a head start.
  if (one.record.holder.is_zero()) return own == 0 || silence >= kRoundInterval;
  // A node that is overloaded, so that its rounds are slow, takes over later.
  return silence >= kTakeOverTime && (watched.sightings >= kSightingsToTakeOver || silence >= kTakeOverTime * 4);
}

Task<void> AddressKeeper::round(const std::vector<FloatingAddress>& all) {
  for (auto at = held_.begin(); at != held_.end();) {
    const auto listed = std::ranges::find(all, at->first, &FloatingAddress::name);
    const auto current = at++;
    if (listed != all.end() && listed->record.holder == context_.node) continue;
    const auto gone = held_.extract(current);
    LOG(info, "floating address {}: no longer held by this node", gone.key());
    co_await context_.network.drop(gone.mapped().address);
  }
  for (const FloatingAddress& one : all) {
    if (one.record.holder != context_.node) continue;
    // That node may have died since it asked, but the address then comes back.
    if (!one.record.wanted_by.is_zero() || !co_await can_serve(one)) {
      co_await give(one, one.record.wanted_by);
    } else {
      co_await renew(one);
    }
  }
  for (const FloatingAddress& one : all) {
    if (one.record.holder != context_.node && is_abandoned(one, held_.size()) && co_await can_serve(one))
      co_await renew(one);
  }
  co_await ask_for_share(all);
}

Task<bool> AddressKeeper::can_serve(const FloatingAddress& one) {
  const Result<void> possible = co_await context_.network.check(one.address);
  const std::string problem = possible ? "" : possible.error().message();
  if (std::exchange(problems_[one.name], problem) != problem && !possible) LOG(warn, "{}", problem);
  co_return possible&& context_.loop.now() >= shuns_until_;
}

Task<void> AddressKeeper::renew(const FloatingAddress& one) {
  const auto known = held_.find(one.name);
  const bool is_new = known == held_.end();
  const AddressRecord record{.holder = context_.node,
                             .holder_name = context_.node_name(),
                             .renewals = one.record.renewals + 1,
                             .renewed_unix_ns = context_.wall_clock.unix_ns(),
                             .connections = is_new ? one.record.connections : known->second.connections};
  const Time until = context_.loop.now() + kHoldTime;
  if (!co_await store_.replace(one, record, call_context())) co_return;
  Held& held =
      held_.try_emplace(one.name, one.address, kAnnouncements, record.connections, record.connections).first->second;
  if (const Result<void> added = co_await context_.network.hold(one.address, until); !added) {
    LOG(warn, "floating address {}: {}", one.name, added.error().message());
    if (added.code() != Errc::timed_out) shuns_until_ = context_.loop.now() + seconds(60);
    co_return;
  }
  if (is_new) LOG(info, "floating address {}: held by this node", one.name);
  if (held.announcements_left > 0) {
    --held.announcements_left;
    co_await context_.network.announce(one.address, held.inherited);
  }
  held.connections = co_await context_.network.connections_to(one.address);
}

Task<void> AddressKeeper::give(const FloatingAddress& one, Id128 to) {
  AddressRecord record{.holder = to, .renewals = one.record.renewals + 1, .connections = one.record.connections};
  if (held_.erase(one.name) > 0) record.connections = co_await context_.network.connections_to(one.address);
  co_await context_.network.drop(one.address);
  if (co_await store_.replace(one, record, call_context())) LOG(info, "floating address {}: given up", one.name);
}

// One at a time in the whole cluster, since each move pauses clients.
Task<void> AddressKeeper::ask_for_share(const std::vector<FloatingAddress>& all) {
  std::map<Id128, size_t> counts;
  for (const FloatingAddress& one : all) {
    if (!one.record.wanted_by.is_zero()) co_return;
    ++counts[one.record.holder];
  }
  const size_t own = std::max(counts[context_.node], held_.size());
  for (const FloatingAddress& one : all) {
    const bool is_served = !one.record.holder.is_zero() && watched_.at(one.name).sightings < 2;
    if (!is_served || counts[one.record.holder] < own + 2 || !co_await can_serve(one)) continue;
    AddressRecord record = one.record;
    record.wanted_by = context_.node;
    (void)co_await store_.replace(one, record, call_context());
    co_return;
  }
}

Task<void> AddressKeeper::stop() {
  co_await scope_.close();
  stopping_ = true;
  if (held_.empty()) co_return;
  const auto all = co_await store_.list(call_context());
  for (const FloatingAddress& one : all.value_or(std::vector<FloatingAddress>())) {
    if (one.record.holder == context_.node) co_await give(one, {});
  }
  for (const auto& [name, held] : std::exchange(held_, {})) co_await context_.network.drop(held.address);
}

}  // namespace cairn::file
