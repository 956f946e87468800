#include "object/encryption/key_table.h"

#include <algorithm>
#include <utility>

#include "identity/catalog_store.h"
#include "object/commits/commit.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

// For each call of a job that has no deadline.
constexpr Duration kKeyTableTimeout = seconds(30);

std::string key_server_key() { return std::string(keys::kKeyServers).append(keys::kKeyServerName); }

Task<Result<void>> commit_key_records(client::Client* storage, Commit commit, Time deadline) {
  // Not sent again: a lost attempt that applied late could undo a later change.
  CO_TRY(const auto blocked, co_await commit.run(*storage, storage->system_group(), mem::Purpose::internal, deadline));
  if (!blocked) co_return Result<void>();
  co_return Error(Errc::condition_failed,
                  "another command has changed the encryption keys at the same time; try again");
}

}  // namespace

client::CallContext KeyTable::call() const {
  client::CallContext limited = base_.call(context_);
  limited.deadline = std::min(limited.deadline, base_.loop.now() + kKeyTableTimeout);
  return limited;
}

template <typename Record>
Task<Result<KeyTable::Stored<Record>>> KeyTable::read(std::string key) const {
  Stored<Record> stored;
  // Names come from whoever sends a request.
  if (key.size() > client::Client::kMaxKeyBytes) co_return stored;
  CO_TRY(stored.bytes, co_await base_.client.kv_get(base_.client.system_group(), std::move(key), call()));
  if (!stored.bytes) co_return stored;
  CO_TRY(stored.record, Record::decode(*stored.bytes));
  co_return stored;
}

Task<Result<KeyTable::Server>> KeyTable::read_server() const { return read<KeyServer>(key_server_key()); }

Task<Result<KeyTable::Key>> KeyTable::read_key(std::string name) const {
  return read<MasterKey>(std::string(keys::kEncryptionKeys) + name);
}

Task<Result<std::vector<MasterKey>>> KeyTable::list_keys() const {
  CO_TRY(const auto items, co_await identity::scan_records(base_.client, keys::kEncryptionKeys, call()));
  std::vector<MasterKey> all;
  for (const kv::KeyValue& item : items) {
    CO_TRY(all.emplace_back(), MasterKey::decode(item.value));
  }
  co_return all;
}

Task<Result<void>> KeyTable::write_key(const Server& server, const Key& before, std::optional<MasterKey> after) const {
  const std::string key = std::string(keys::kEncryptionKeys) + (after ? after->name : before.record->name);
  Commit commit;
  commit.require_unchanged(Guard::record, key_server_key(), server.bytes);
  commit.require_unchanged(Guard::record, key, before.bytes);
  after ? commit.put(key, after->encode()) : commit.erase(key);
  return commit_key_records(&base_.client, std::move(commit), call().deadline);
}

Task<Result<KeyTable::Server>> KeyTable::write_server(const Server& before, std::optional<KeyServer> after) const {
  Server stored{.record = std::move(after)};
  if (stored.record) {
    stored.record->revision = base_.loop.rng().next();
    stored.bytes = stored.record->encode();
  }
  Commit commit;
  commit.require_unchanged(Guard::record, key_server_key(), before.bytes);
  stored.bytes ? commit.put(key_server_key(), *stored.bytes) : commit.erase(key_server_key());
  CO_TRY(co_await commit_key_records(&base_.client, std::move(commit), call().deadline));
  co_return stored;
}

Task<void> KeyTable::await_copies() const {
  co_await base_.client.await_copies(base_.client.system_group(), base_.loop.now(), context_.cancel);
}

}  // namespace cairn::object
