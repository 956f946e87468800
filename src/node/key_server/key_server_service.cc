#include "node/key_server/key_server_service.h"

#include <fmt/format.h>

#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "base/alarms.h"
#include "object/directory.h"
#include "object/key_server_control.h"
#include "reactor/backoff.h"
#include "reactor/offload_start.h"

namespace cairn::node {
namespace {

constexpr Duration kKeyServerInterval = seconds(30);
constexpr Duration kKeyServerStartInterval = milliseconds(250);
constexpr Duration kKeyServerRepairPoll = milliseconds(500);

Alarm failing_key_server_alarm(const Error& error) {
  return {.code = health_code::kKeyServerFailing,
          .what = error.message(),
          .danger = "within five minutes, objects with SSE-S3 or SSE-KMS can't be read or written",
          .cure =
              "start or unseal the key server, restore its policy and the versions of its transit key, or give new "
              "credentials with cairn kms server set"};
}

Alarm expiring_transit_token_alarm(const std::string& why) {
  return {.code = health_code::kKeyServerTokenExpiring,
          .what = why,
          .danger = "once it has ended, objects with SSE-S3 or SSE-KMS can't be read or written",
          .cure = "give an AppRole or a periodic orphan token with cairn kms server set"};
}

Alarm unfinished_key_server_alarm(const object::KeyServerStatus& status) {
  return {.code = health_code::kKeyServerUnfinished,
          .what = fmt::format("a change of the key server is unfinished; {} of {} master keys are stored unencrypted",
                              status.plain_keys(), status.keys.size()),
          .danger = "a stolen disk may expose those keys, and the others may still need the old key server",
          .cure = status.server && status.server->removing
                      ? "run cairn kms server remove again, or undo it: cairn kms server rewrap"
                      : "cairn kms server rewrap"};
}

Alarm unreadable_master_keys_alarm(size_t count) {
  return {.code = health_code::kMasterKeysUnreadable,
          .what = fmt::format("{} master keys have versions that the key server could not decrypt", count),
          .danger = "objects that were written with those versions fail with 503",
          .cure = "restore the old transit key, and run cairn kms server set for the server that has it"};
}

}  // namespace

KeyServerService::KeyServerService(const NodeContext& node)
    : node_(node), callers_(node.parts.make_each([](Part& part) {
        auto caller = std::make_unique<Caller>(part.reactor());
        part.storage().objects().directory().master_keys().set_caller(&caller->curl);
        return caller;
      })) {}

Task<Result<void>> KeyServerService::start() {
  scope_.spawn(&KeyServerService::watch, this);
  co_return Result<void>();
}

Task<void> KeyServerService::watch() {
  do {
    const Result<void> updated = co_await update_alarms();
    // While the system group is merely unavailable, which health reports too, the alarms stay as they are.
    if (updated.code() == Errc::corrupt || updated.code() == Errc::unsupported) {
      Alarm alarm = failing_key_server_alarm(updated.error());
      alarm.what = "the records of the master keys can't be read: " + alarm.what;
      alarm.cure = "repair the other problems that health reports, or upgrade this node";
      node_.alarms().raise(health_code::kKeyServerFailing, std::move(alarm));
    }
  } while (co_await wait_for_next_probe());
}

// A command on any node may repair the settings, and its user looks at health next.
Task<bool> KeyServerService::wait_for_next_probe() {
  const Duration interval = has_probed_ ? kKeyServerInterval : kKeyServerStartInterval;
  const Duration step = faulty_revision_ ? kKeyServerRepairPoll : interval;
  object::KeyServerControl server(node_.storage().objects().directory().master_keys(), scope_.token());
  Backoff backoff(node_.home(), {step}, node_.home().now() + interval, scope_.token());
  while (co_await backoff.wait() && faulty_revision_) {
    const Result<uint64_t> revision = co_await server.revision();
    if (revision && *revision != *faulty_revision_) break;
  }
  co_return !scope_.token().cancelled();
}

Task<Result<void>> KeyServerService::update_alarms() {
  StorageNode& storage = node_.storage();
  object::KeyServerControl server(storage.objects().directory().master_keys(), scope_.token());
  CO_TRY(const object::KeyServerStatus status, co_await server.status());
  Alarms& alarms = storage.alarms();
  alarms.set(health_code::kMasterKeysUnreadable, status.unreadable_keys() > 0,
             unreadable_master_keys_alarm(status.unreadable_keys()));
  alarms.set(health_code::kKeyServerUnfinished, status.is_unfinished(), unfinished_key_server_alarm(status));
  // No key is cached after a start, so requests already fail while the probe of a silent server waits.
  if (!std::exchange(has_probed_, true) && status.server) {
    const Error silent(Errc::unavailable, "the key server has not responded since this node started");
    alarms.raise(health_code::kKeyServerFailing, failing_key_server_alarm(silent));
  }
  std::string token_warning;
  if (status.server) token_warning = co_await server.renew_token();
  const Result<void> probed = co_await server.probe(status);
  alarms.set(health_code::kKeyServerFailing, !probed, probed ? Alarm() : failing_key_server_alarm(probed.error()));
  alarms.set(health_code::kKeyServerTokenExpiring, probed && !token_warning.empty(),
             expiring_transit_token_alarm(token_warning));
  faulty_revision_.reset();
  if (!probed || !token_warning.empty() || status.is_unfinished() || status.unreadable_keys() > 0)
    faulty_revision_ = status.server ? status.server->revision : uint64_t{0};
  co_return Result<void>();
}

}  // namespace cairn::node
