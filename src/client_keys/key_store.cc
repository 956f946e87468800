#include "client_keys/key_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/hex.h"
#include "base/printable.h"
#include "block/direct_scope.h"
#include "client/losses.h"
#include "client/pagers.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "kv/prefix_store.h"

namespace cairn::client_keys {
namespace {

constexpr uint8_t kRecordType = 120;
constexpr uint8_t kRecordVersion = 1;
constexpr const char* kKeyPrefix = "ck/key/";
constexpr const char* kRevisionKey = "ck/revision";
constexpr size_t kMaxNameBytes = 63;
// For the drift of other nodes' clocks, and for cancelled calls to end.
constexpr Duration kLeaseMargin = milliseconds(500);

bool is_valid_name(std::string_view name) {
  constexpr std::string_view kPunctuation = "._-";
  return !name.empty() && name.size() <= kMaxNameBytes && !kPunctuation.contains(name.front()) &&
         std::ranges::all_of(name, [&](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  kPunctuation.contains(c);
         });
}

// An undecodable record must not block the other keys, and must be listed so that it gets removed. It has no
// resources, and is suspended because no group has this loss.
KeyRecord unreadable_key(std::string_view record_key) {
  return {.name = std::string(record_key.substr(std::string_view(kKeyPrefix).size())), .loss = UINT64_MAX};
}

}  // namespace

srpc::ClientKey KeyRecord::generate(Rng& secrets) {
  const srpc::SharedKey secret = srpc::SharedKey::random(secrets);
  client = srpc::public_key_of(secret);
  server = srpc::SharedKey::random(secrets);
  return {secret, srpc::public_key_of(server), read_only};
}

KeyState KeyRecord::state(int64_t unix_ns, uint64_t last_loss) const {
  if (expires_unix_ns != 0 && unix_ns >= expires_unix_ns) return KeyState::expired;
  return loss == last_loss ? KeyState::active : KeyState::suspended;
}

std::string KeyRecord::encode() const {
  return control::seal(kRecordType, kRecordVersion,
                       file::encode(name, to_hex(client), to_hex(server.bytes()), file_systems, volumes, read_only,
                                    created_unix_ns, expires_unix_ns, loss, created_by));
}

Result<KeyRecord> KeyRecord::decode(std::string_view bytes) {
  TRY(const std::string_view body, control::unseal(kRecordType, kRecordVersion, "a client key", bytes));
  KeyRecord key;
  std::string client_hex;
  std::string server_hex;
  const bool parsed = file::decode(body, key.name, client_hex, server_hex, key.file_systems, key.volumes, key.read_only,
                                   key.created_unix_ns, key.expires_unix_ns, key.loss, key.created_by);
  const auto secret = srpc::SharedKey::parse(server_hex);
  if (!parsed || !secret || !from_hex(client_hex, key.client)) return Error(Errc::corrupt, "can't decode a client key");
  key.server = *secret;
  return key;
}

uint64_t KeyStore::last_loss() const { return client::last_loss(client_, client_.system_group()); }

Task<Result<std::optional<std::string>>> KeyStore::revision() {
  return client_.kv_get(client_.system_group(), kRevisionKey, context_);
}

Task<Result<std::vector<KeyRecord>>> KeyStore::list() {
  const kv::ScanOptions range{.begin = kKeyPrefix, .end = kv::prefix_end(kKeyPrefix)};
  CO_TRY(const auto items, co_await client::scan_all(client_, client_.system_group(), range, context_));
  std::vector<KeyRecord> keys;
  for (const kv::KeyValue& item : items) {
    Result<KeyRecord> key = KeyRecord::decode(item.value);
    keys.push_back(key ? *std::move(key) : unreadable_key(item.key));
  }
  co_return keys;
}

Task<Result<std::string>> KeyStore::read(std::string name) {
  if (is_valid_name(name)) {
    CO_TRY(auto stored, co_await client_.kv_get(client_.system_group(), kKeyPrefix + name, context_));
    if (stored) co_return *std::move(stored);
  }
  co_return Error(Errc::not_found,
                  fmt::format("there is no client key '{}'; see 'cairn client-key list'", printable(name)));
}

Task<Result<void>> KeyStore::replace(std::string name, std::optional<std::string> before,
                                     std::optional<std::string> after) {
  using Kind = kv::Condition::Kind;
  const std::string key = kKeyPrefix + name;
  kv::Batch batch{.conditions = {{key, before ? Kind::equals : Kind::absent, before.value_or("")}},
                  .mutations = {{key, std::move(after)}, {kRevisionKey, Id128::random(loop_.rng()).to_string()}}};
  Result<void> stored =
      co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context_);
  if (stored.code() != Errc::condition_failed) co_return stored;
  if (before) co_return Error(Errc::condition_failed, "another request has changed the client key; try again");
  co_return Error(Errc::already_exists, fmt::format("client key '{}' exists already", name));
}

Task<Result<KeyRecord>> KeyStore::add(KeyRecord key) {
  if (!is_valid_name(key.name)) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("the name of a client key must have 1 to {} letters, digits or characters of '._-', "
                                "and begin with a letter or a digit",
                                kMaxNameBytes));
  }
  CO_TRY(const auto keys, co_await list());
  if (keys.size() >= kMaxKeys)
    co_return Error(Errc::condition_failed, fmt::format("there can be at most {} client keys; remove some", kMaxKeys));
  key.loss = last_loss();
  CO_TRY(co_await replace(key.name, std::nullopt, key.encode()));
  co_return key;
}

Task<Result<KeyRecord>> KeyStore::resume(std::string name) {
  CO_TRY(const std::string stored, co_await read(name));
  Result<KeyRecord> key = KeyRecord::decode(stored);
  if (!key) {
    co_return Error(Errc::condition_failed,
                    fmt::format("the record of client key '{}' is unreadable ({}); remove the key and create a new one",
                                name, key.error().message()));
  }
  key->loss = last_loss();
  CO_TRY(co_await replace(name, stored, key->encode()));
  co_return key;
}

Task<Result<bool>> KeyStore::revoke(std::string name) {
  CO_TRY(const std::string stored, co_await read(name));
  CO_TRY(co_await replace(name, stored, std::nullopt));
  // This also covers the nodes that only the client can reach.
  CO_TRY(co_await loop_.sleep(kKeyLease + kLeaseMargin, context_.cancel));
  co_return co_await block::await_accepted_writes(loop_, client_, context_.cancel);
}

}  // namespace cairn::client_keys
