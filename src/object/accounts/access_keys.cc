#include "object/accounts/access_keys.h"

#include "base/reason.h"
#include "client/pagers.h"
#include "object/commits/commit.h"
#include "object/commits/retry_budget.h"
#include "object/directory.h"
#include "object/keys.h"
#include "object/records.h"

namespace cairn::object {
namespace {

constexpr size_t kCachedKeys = 10'000;
// Longer names can't be stored, so they aren't looked for either: they come from whoever sends a request.
constexpr size_t kMaxAccessKey = 256;

}  // namespace

AccessKeys::AccessKeys(Core& core) : core_(core), uses_(core.background, core.client, keys::kAccessKeys) {}

Result<void> AccessKeys::use(const ObjectStore::AccessKey& key) {
  const int64_t now = core_.wall.unix_ns();
  if (key.has_expired(now))
    return Error(Errc::unauthenticated, Reason::access_key_expired, "the access key has expired");
  uses_.note(key.access_key, key.created_unix_ns, now);
  return {};
}

Task<Result<void>> AccessKeys::put(ObjectStore::AccessKey key, CallContext context) {
  if (key.access_key.empty() || key.access_key.size() > kMaxAccessKey) {
    co_return Error(Errc::invalid_argument, "an access key must have 1 to 256 bytes");
  }
  if (!key.policy.empty()) CO_TRY(access::Policy::parse(key.policy, access::Policy::Kind::identity));
  Commit commit;
  commit.require_absent(Guard::record, keys::access_key(key.access_key));
  commit.put(keys::access_key(key.access_key), encode_access_key(key));
  const engine::GroupId group = core_.client.system_group();
  const auto blocked = co_await commit.run(core_.client, group, mem::Purpose::client, context.deadline);
  if (blocked && *blocked) co_return Error(Errc::already_exists, "access key");
  if (blocked) co_return Result<void>{};
  // Not sent again: a lost attempt that applied late would bring a revoked key back.
  if (RetryBudget budget(core_.loop, context.deadline); budget.take(blocked.code())) {
    const auto now =
        co_await core_.client.kv_get(group, keys::access_key(key.access_key), {.deadline = budget.deadline()});
    if (now && *now == encode_access_key(key)) co_return Result<void>{};
  }
  co_return blocked.error();
}

Task<Result<ObjectStore::AccessKey>> AccessKeys::get(std::string access_key, CallContext context) {
  const auto cached = cache_.find(access_key);
  if (cached != cache_.end() && cached->second.until > core_.loop.now()) co_return cached->second.key;
  // From before the read, so that a slow response doesn't prolong the use of a key that another node has revoked.
  const Time until = core_.loop.now() + kCacheLease;
  std::optional<std::string> bytes;
  if (access_key.size() <= kMaxAccessKey) {
    CO_TRY(bytes, co_await core_.client.kv_get(core_.client.system_group(), keys::access_key(access_key),
                                               core_.call(context)));
  }
  if (!bytes) {
    cache_.erase(access_key);
    co_return Error(Errc::not_found, "access key");
  }
  CO_TRY(auto key, decode_access_key(*bytes));
  if (cache_.size() >= kCachedKeys) cache_.clear();
  cache_.insert_or_assign(access_key, Cached{.key = key, .until = until});
  co_return key;
}

Task<Result<void>> AccessKeys::remove(std::string access_key, CallContext context) {
  cache_.erase(access_key);
  if (access_key.size() > kMaxAccessKey) co_return Error(Errc::not_found, "access key");
  Commit commit;
  commit.require_present(Guard::record, keys::access_key(access_key));
  commit.erase(keys::access_key(access_key));
  commit.erase(std::string(identity::kKeyUsePrefix) + access_key);
  CO_TRY(const auto blocked,
         co_await commit.run_repeatable(core_, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  cache_.erase(access_key);
  if (blocked) co_return Error(Errc::not_found, "access key");
  // The loss of a device must not bring the key back.
  co_await core_.client.await_copies(core_.client.system_group(), core_.loop.now(), context.cancel);
  co_await core_.settle();
  co_return Result<void>{};
}

Task<Result<std::vector<ObjectStore::AccessKey>>> AccessKeys::list(CallContext context) {
  CO_TRY(const auto items, co_await client::scan_all(core_.client, core_.client.system_group(),
                                                     keys::starting_with(keys::kAccessKeys), core_.call(context)));
  std::vector<ObjectStore::AccessKey> out;
  for (const kv::KeyValue& item : items) {
    CO_TRY(out.emplace_back(), decode_access_key(item.value));
  }
  co_return out;
}

}  // namespace cairn::object
