#include "object/master_keys.h"

#include <fmt/format.h>

#include <utility>

#include "base/reason.h"
#include "object/cipher.h"
#include "object/encryption/key_table.h"
#include "object/encryption/transit_client.h"
#include "reactor/turn.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxKeyVersions = 200;
constexpr size_t kMaxCachedMasterKeys = 10'000;

Error no_master_key() { return {Errc::not_found, Reason::no_encryption_key, "encryption key"}; }

}  // namespace

MasterKeys::MasterKeys(Core& core) : core_(core), unwrapping_(core.loop, 1) {}

Task<Result<MasterKeys::Usable>> MasterKeys::get(std::string name, std::optional<uint64_t> version,
                                                 CallContext context) {
  CO_TRY(auto key, co_await find(name, context));
  // Other reactors use a new version before its rotation has been acknowledged.
  if (version && key->find(*version) == nullptr) {
    keys_.erase(name);
    CO_TRY(key, co_await find(name, context));
  }
  const KeyVersion* const wanted = version ? key->find(*version) : &key->versions.back();
  if (wanted == nullptr) co_return no_master_key();
  Usable usable{.version = key->is_versioned() ? wanted->id : 0, .bytes = wanted->plain};
  if (!wanted->is_wrapped()) co_return usable;
  CO_TRY(usable.bytes, co_await unwrap(*wanted, context));
  co_return usable;
}

Task<Result<std::shared_ptr<const MasterKey>>> MasterKeys::find(std::string name, CallContext context) {
  if (const auto cached = keys_.find(name); cached != keys_.end() && cached->second.until > core_.loop.now())
    co_return cached->second.key;
  const Time until = core_.loop.now() + kCacheLease;
  const KeyTable table(core_, context);
  CO_TRY(KeyTable::Key stored, co_await table.read_key(name));
  keys_.erase(name);
  if (!stored.record) co_return no_master_key();
  if (keys_.size() >= kMaxCachedMasterKeys) keys_.clear();
  auto key = std::make_shared<const MasterKey>(*std::move(stored.record));
  keys_[name] = {key, until};
  co_return key;
}

Task<Result<std::vector<MasterKey>>> MasterKeys::list(CallContext context) {
  const KeyTable table(core_, context);
  co_return co_await table.list_keys();
}

Task<Result<void>> MasterKeys::create(std::string name, CallContext context) {
  const KeyTable table(core_, context);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(const KeyTable::Key before, co_await table.read_key(name));
    if (before.record) co_return Error(Errc::already_exists, "encryption key");
    CO_TRY(const KeyTable::Server server, co_await table.read_server());
    MasterKey key{.name = name, .created_unix_ns = core_.wall.unix_ns()};
    CO_TRY(key.versions.emplace_back(), co_await make_version(server.record, random_key(core_.loop.rng())));
    Result<void> written = co_await table.write_key(server, before, std::move(key));
    if (written) co_await table.await_copies();
    if (written.code() != Errc::condition_failed) co_return written;
  }
  co_return Error(Errc::busy, "too many concurrent changes; try again later");
}

Task<Result<size_t>> MasterKeys::rotate(std::string name, CallContext context) {
  const KeyTable table(core_, context);
  CO_TRY(const KeyTable::Server server, co_await table.read_server());
  CO_TRY(const KeyTable::Key before, co_await table.read_key(name));
  if (!before.record) co_return no_master_key();
  MasterKey key = *before.record;
  if (key.versions.size() >= kMaxKeyVersions) {
    co_return Error(Errc::condition_failed, fmt::format("{} has reached the limit of {} versions; use a new named key",
                                                        key.describe(), kMaxKeyVersions));
  }
  CO_TRY(key.versions.emplace_back(), co_await make_version(server.record, random_key(core_.loop.rng())));
  CO_TRY(co_await table.write_key(server, before, key));
  co_await table.await_copies();
  co_await core_.settle();
  co_return key.versions.size();
}

Task<Result<void>> MasterKeys::set_groups(std::string name, std::vector<uint64_t> groups, CallContext context) {
  const KeyTable table(core_, context);
  CO_TRY(const KeyTable::Server server, co_await table.read_server());
  CO_TRY(const KeyTable::Key before, co_await table.read_key(name));
  if (!before.record) co_return no_master_key();
  MasterKey key = *before.record;
  key.groups = std::move(groups);
  CO_TRY(co_await table.write_key(server, before, std::move(key)));
  co_await table.await_copies();
  co_await core_.settle();
  co_return Result<void>();
}

Task<Result<void>> MasterKeys::remove(std::string name, CallContext context) {
  const KeyTable table(core_, context);
  CO_TRY(const KeyTable::Server server, co_await table.read_server());
  CO_TRY(const KeyTable::Key before, co_await table.read_key(name));
  if (!before.record) co_return no_master_key();
  CO_TRY(co_await table.write_key(server, before, std::nullopt));
  co_await table.await_copies();
  co_await core_.settle();
  co_return Result<void>();
}

const std::string* MasterKeys::find_unwrapped(uint64_t version) const {
  const auto found = unwrapped_.find(version);
  return found != unwrapped_.end() && found->second.until > core_.loop.now() ? &found->second.bytes : nullptr;
}

Task<Result<std::string>> MasterKeys::unwrap(const KeyVersion& version, CallContext context) {
  if (const std::string* const cached = find_unwrapped(version.id)) co_return *cached;
  const KeyTable table(core_, context);
  CO_TRY(const KeyTable::Server server, co_await table.read_server());
  if (!server.record)
    co_return Error(Errc::unavailable, "the encryption key needs a key server, and none is set: cairn kms server set");
  const std::shared_ptr<TransitClient> transit = client_for(*server.record);
  CO_TRY(co_await unwrapping_.take(1, context.cancel));
  const Turn turn(unwrapping_);
  if (const std::string* const cached = find_unwrapped(version.id)) co_return *cached;
  const Time now = core_.loop.now();
  std::erase_if(unwrapped_, [now](const auto& entry) { return entry.second.until <= now; });
  CO_TRY(std::string key, co_await transit->unwrap(version));
  unwrapped_[version.id] = {key, now + kUnwrappedKeyLease};
  co_return key;
}

Task<Result<KeyVersion>> MasterKeys::make_version(const std::optional<KeyServer>& server, std::string key) {
  if (!server || server->removing) co_return KeyVersion{.id = key_version_id(key), .plain = key};
  const std::shared_ptr<TransitClient> transit = client_for(*server);
  co_return co_await transit->wrap(std::move(key));
}

std::shared_ptr<TransitClient> MasterKeys::client_for(const KeyServer& server) {
  if (std::exchange(client_revision_, server.revision) != server.revision || client_ == nullptr)
    client_ = std::make_shared<TransitClient>(core_.loop, caller_, server);
  return client_;
}

}  // namespace cairn::object
