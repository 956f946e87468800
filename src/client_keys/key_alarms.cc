#include "client_keys/key_alarms.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/health_codes.h"

namespace cairn::client_keys {
namespace {

constexpr Duration kExpiryNotice = seconds(int64_t{14} * 24 * 3600);
constexpr size_t kMaxNamesInAlarm = 5;

// A short-lived key must not warn from its creation on.
bool expires_soon(const KeyRecord& key, int64_t unix_ns) {
  const int64_t notice_ns = std::min(kExpiryNotice.ns, (key.expires_unix_ns - key.created_unix_ns) / 4);
  return key.expires_unix_ns != 0 && key.expires_unix_ns - unix_ns <= notice_ns;
}

void add_key_warning(std::vector<Alarm>& alarms, const std::vector<std::string>& names, Alarm alarm) {
  if (names.empty()) return;
  const size_t shown = std::min(names.size(), kMaxNamesInAlarm);
  for (size_t i = 0; i < shown; ++i) alarm.what.append(i == 0 ? ": " : ", ").append(names[i]);
  if (shown < names.size()) alarm.what += fmt::format(" and {} more", names.size() - shown);
  alarm.unhealthy = false;
  alarms.push_back(std::move(alarm));
}

}  // namespace

std::vector<Alarm> key_alarms(const std::vector<KeyRecord>& keys, int64_t unix_ns, uint64_t last_loss) {
  std::vector<std::string> expiring;
  std::vector<std::string> expired;
  std::vector<std::string> suspended;
  std::vector<std::string> unreadable;
  for (const KeyRecord& key : keys) {
    const KeyState state = key.state(unix_ns, last_loss);
    if (state == KeyState::active && expires_soon(key, unix_ns)) expiring.push_back(key.name);
    if (state == KeyState::expired) expired.push_back(key.name);
    const bool is_unreadable = key.file_systems.empty() && key.volumes.empty();
    if (state == KeyState::suspended) (is_unreadable ? unreadable : suspended).push_back(key.name);
  }
  constexpr const char* kStalled = "mounts and guests that use them can't read or write";
  constexpr const char* kReplace =
      "restart their clients with keys from cairn client-key create, then: cairn client-key remove NAME";
  std::vector<Alarm> alarms;
  add_key_warning(alarms, expiring,
                  {.code = health_code::kClientKeyExpiring,
                   .what = "these client keys expire soon",
                   .danger = "their mounts and guests will stall at the time that cairn client-key list shows",
                   .cure = kReplace});
  add_key_warning(alarms, expired,
                  {.code = health_code::kClientKeyExpired,
                   .what = "these client keys have expired",
                   .danger = kStalled,
                   .cure = kReplace});
  add_key_warning(alarms, suspended,
                  {.code = health_code::kClientKeySuspended,
                   .what = "a recovery has suspended these client keys",
                   .danger = kStalled,
                   .cure = "cairn client-key resume NAME for those that are still wanted; remove the others"});
  add_key_warning(alarms, unreadable,
                  {.code = health_code::kClientKeyUnreadable,
                   .what = "the records of these client keys are unreadable",
                   .danger = kStalled,
                   .cure = kReplace});
  return alarms;
}

}  // namespace cairn::client_keys
