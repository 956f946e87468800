#include "node/web/first_access_key.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "client/outages.h"
#include "node/directory/files.h"
#include "reactor/backoff.h"

namespace cairn::node {
namespace {

constexpr Duration kClusterKeyCheckTime = seconds(1);
constexpr Duration kLocalElectionTime = seconds(5);

}  // namespace

// A slow device delays the start, and doesn't end it.
Task<Result<void>> FirstAccessKey::start() {
  const auto waits = [](const Error& error) {
    if (!client::is_unreachable(error.code())) return false;
    LOG(warn, "the start is waiting for a device: {}", error.to_string());
    return true;
  };
  CO_TRY(valid_, co_await retry(node_.home(), {seconds(1)}, Time::never(), {}, [this] { return ensure(); }, waits));
  if (awaits_quorum_) scope_.spawn(&FirstAccessKey::ensure_later, this);
  co_return Result<void>();
}

Task<void> FirstAccessKey::ensure_later() {
  for (Backoff backoff(node_.home(), {seconds(1)}, Time::never(), scope_.token()); co_await backoff.wait();) {
    if (co_await ensure() && !awaits_quorum_) break;
  }
}

Task<Result<bool>> FirstAccessKey::ensure() {
  StorageNode& storage = node_.storage();
  const control::ClusterMap& map = storage.groups().map();
  const Credentials& credentials = node_.directory.credentials();
  // A cluster has got its key from its founder, and must start without a quorum: this node may be the missing one.
  const auto has_key = [&](const auto& key) { return key.access_key == credentials.access_key; };
  if (map.is_cluster()) {
    awaits_quorum_ = false;
    const auto keys = co_await storage.objects().list_access_keys(
        {.deadline = node_.home().now() + kClusterKeyCheckTime, .cancel = scope_.token()});
    co_return !keys || std::ranges::any_of(*keys, has_key);
  }
  const bool may_lack_quorum = map.groups.front().replicated() && !is_first_start_;
  // Otherwise the key was stored before the system group got its replicas.
  const bool began_protected = map.groups.front().founders > 1;
  const object::CallContext context{
      .deadline = node_.home().now() + (may_lack_quorum ? kLocalElectionTime : seconds(30)), .cancel = scope_.token()};
  auto keys = co_await storage.objects().list_access_keys(context);
  awaits_quorum_ = began_protected && client::is_unreachable(keys.code());
  if (may_lack_quorum && !keys) co_return true;
  // They lie on a missing device. What works must not wait for it.
  if (keys.code() == Errc::device_fenced || keys.code() == Errc::corrupt) {
    LOG(error, "can't serve S3: can't read the bucket names and access keys: {}", keys.error().message());
    co_return true;
  }
  if (!keys) co_return std::move(keys.error()).with_context("reading the access keys");
  // No key at all: the first start, or one that ended before this. Otherwise whoever deleted the first one meant it.
  if ((may_lack_quorum && !began_protected) || !keys->empty()) co_return std::ranges::any_of(*keys, has_key);
  // The key in credentials.json is older than the rotation, and may have been revoked.
  if (exists(node_.directory.rotation_path())) co_return false;
  auto put = co_await storage.objects().put_access_key({.access_key = credentials.access_key,
                                                        .secret_key = credentials.secret_key,
                                                        .created_unix_ns = node_.wall_clock.unix_ns(),
                                                        .note = "made at the first start"},
                                                       context);
  if (!put) co_return std::move(put.error()).with_context("storing the first access key");
  co_return true;
}

}  // namespace cairn::node
