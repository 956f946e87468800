#include "block/direct/takeovers.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

namespace cairn::block {
namespace {

// A newcomer asks several times a second. A longer gap may have been an outage.
constexpr Duration kLongestCountedGap = milliseconds(500);
constexpr Duration kGapThatEndsWait = seconds(3);

}  // namespace

Result<void> Takeovers::admit(const DirectClient& client, const std::optional<DirectClient>& last_writer,
                              bool is_handover, Time now) {
  if (client.read_only) return {};
  std::erase_if(waits_, [now](const auto& item) { return now - item.second.asked_at > kGapThatEndsWait; });
  if (last_writer && last_writer->identity != client.identity) {
    if (last_writer->generation >= client.generation)
      return Error(Errc::permission_denied, last_writer->name() + " has taken over the volume");
    Wait& wait = waits_.try_emplace(client.volume, Wait{.asked_at = now}).first->second;
    wait.waited = wait.waited + std::min(now - std::exchange(wait.asked_at, now), kLongestCountedGap);
    if (wait.waited < rejoin_time_ && !is_handover) {
      return Error(Errc::busy, fmt::format("{} had the volume last, and gets {} s to return", last_writer->name(),
                                           rejoin_time_.ms() / 1000));
    }
  }
  waits_.erase(client.volume);
  return {};
}

}  // namespace cairn::block
