#include "cluster/clock/quorum_clock.h"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <vector>

namespace cairn::cluster {
namespace {

// Far above the error of a ping.
constexpr Duration kClocksAgreeWithin = seconds(5);
// Three of the longest intervals between pings.
constexpr Duration kVoteLifetime = seconds(90);
constexpr Duration kConfirmationLifetime = seconds(5);
// Twice the rate at which NTP slews. Many small steps therefore add up to a jump.
constexpr int64_t kSlewDivisor = 1000;
// The year 2255. It leaves room to add and subtract an uptime.
constexpr int64_t kLastVoteUnixNs = 9'000'000'000'000'000'000;

}  // namespace

QuorumClock::QuorumClock(const WallClock& own_clock, const Clock& monotonic)
    : system_(own_clock),
      monotonic_(monotonic),
      expected_offset_(system_offset()),
      earliest_offset_(system_offset()),
      latest_offset_(system_offset()),
      updated_(monotonic.now()) {}

int64_t QuorumClock::unix_ns() const {
  const int64_t own = system_.unix_ns();
  if (!agreed_) return own;
  const int64_t expected = monotonic_.now().ns + expected_offset_;
  return std::abs(own - expected) <= kClocksAgreeWithin.ns ? own : expected;
}

int64_t QuorumClock::earliest_unix_ns() const {
  return std::min({unix_ns(), monotonic_.now().ns + earliest_offset_, earliest_limit_unix_ns_.load()});
}

int64_t QuorumClock::latest_unix_ns() const {
  const int64_t now = unix_ns();
  const int64_t latest = monotonic_.now().ns + latest_offset_;
  return latest - now > kClocksAgreeWithin.ns ? latest : now;
}

Duration QuorumClock::disagreement() const {
  if (agreed_) return {};
  return nanoseconds(std::max(spread_ns_.load(), system_offset() - expected_offset_));
}

void QuorumClock::note_peer(const control::ClusterMap& map, Id128 node, int64_t its_unix_ns) {
  const Time now = monotonic_.now();
  votes_[node] = {.offset = std::clamp<int64_t>(its_unix_ns, 0, kLastVoteUnixNs) - now.ns, .at = now};
  if (!agreed_) update(map);
}

void QuorumClock::update(const control::ClusterMap& map) {
  const Time now = monotonic_.now();
  Duration elapsed = now - std::exchange(updated_, now);
  if (elapsed > kMaxDowntime) {
    // After a suspend the kernel advances the monotonic clock by what the hardware calendar says.
    expected_offset_ -= std::exchange(elapsed, {}).ns;
    agreed_ = false;
  }
  std::erase_if(votes_, [now](const auto& vote) { return now - vote.second.at > kVoteLifetime; });
  map.nodes.size() > 1 ? count_votes(map) : update_alone(elapsed);
}

void QuorumClock::confirm(int64_t offset) {
  earliest_offset_ = offset;
  earliest_limit_unix_ns_ = updated_.ns + offset + kConfirmationLifetime.ns;
}

void QuorumClock::update_alone(Duration elapsed) {
  agreed_ = false;
  spread_ns_ = 0;
  const int64_t own = system_offset();
  const int64_t ahead = own - expected_offset_;
  if (ahead < -kMaxStep.ns || ahead > (kMaxStep + unmeasured_).ns) {
    jump_ = nanoseconds(ahead);
    latest_offset_ = expected_offset_.load();
    return;
  }
  jump_.reset();
  const int64_t slew = std::max<int64_t>(elapsed.ns, 0) / kSlewDivisor;
  expected_offset_ += std::clamp(ahead, -slew, slew + std::exchange(unmeasured_, {}).ns);
  latest_offset_ = own;
  confirm(own);
}

void QuorumClock::count_votes(const control::ClusterMap& map) {
  jump_.reset();
  std::vector<int64_t> offsets{system_offset()};
  for (const control::NodeEntry& node : map.nodes) {
    if (const auto vote = votes_.find(node.id); vote != votes_.end()) offsets.push_back(vote->second.offset);
  }
  if (offsets.size() == 1) {
    spread_ns_ = 0;
    return;
  }
  std::ranges::sort(offsets);
  const int64_t low = offsets[(offsets.size() - 1) / 2];
  const int64_t high = offsets[offsets.size() / 2];
  spread_ns_ = high - low;
  // Between two opinions, the time that was agreed before decides.
  expected_offset_ = std::clamp(expected_offset_.load(), low, high);
  if (high - low <= kClocksAgreeWithin.ns) {
    agreed_ = true;
    unmeasured_ = {};
  }
  latest_offset_ = agreed_ ? expected_offset_.load() : high;
  const size_t quorum = map.nodes.size() / 2 + 1;
  if (offsets.size() >= quorum) confirm(offsets[offsets.size() - quorum]);
}

void QuorumClock::accept_jump() {
  if (!jump_) return;
  expected_offset_ = system_offset();
  update_alone({});
}

QuorumClock::State QuorumClock::state() const {
  return {.at = updated_,
          .expected_unix_ns = updated_.ns + expected_offset_,
          .confirmed_unix_ns = earliest_unix_ns(),
          .unmeasured = unmeasured_,
          .jumped = jump_.has_value()};
}

void QuorumClock::restore(const State& state, Boot boot) {
  updated_ = monotonic_.now();
  const bool measured = boot == Boot::same && state.at <= updated_;
  expected_offset_ = state.expected_unix_ns - (measured ? state.at : updated_).ns;
  earliest_offset_ = latest_offset_ = expected_offset_.load();
  earliest_limit_unix_ns_ = state.confirmed_unix_ns;
  // A reboot must not pass a jump off as downtime.
  unmeasured_ = measured || state.jumped ? state.unmeasured : kMaxDowntime;
}

}  // namespace cairn::cluster
