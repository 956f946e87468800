#include "object/copies/holds.h"

#include <string>
#include <utility>

#include "base/assert.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

struct HeldData {
  std::string key;
  SharedDataRecord record;
  Commit commit{};  // requires what was read
};

Task<Result<std::optional<HeldData>>> read_held_data(const Base& base, engine::GroupId group, DataId hold,
                                                     client::CallContext context) {
  CO_TRY(const auto key, co_await base.client.kv_get(group, keys::hold(hold), context));
  if (!key) co_return std::optional<HeldData>();
  CO_TRY(auto bytes, co_await base.client.kv_get(group, *key, context));
  if (!bytes) co_return std::optional<HeldData>();
  CO_TRY(SharedDataRecord record, SharedDataRecord::decode(*bytes));
  HeldData held{*key, std::move(record)};
  held.commit.require_present(Guard::record, keys::hold(hold));
  held.commit.require_unchanged(Guard::record, *key, std::move(bytes));
  co_return std::optional(std::move(held));
}

}  // namespace

void add_first_holds(Commit& commit, const DataHold& first, DataId second, DataId data, std::vector<DataRef> runs) {
  ASSERT(first.id != second);
  const std::string key = keys::shared_data(first.home, data);
  commit.put(key, SharedDataRecord{.holds = 2, .runs = std::move(runs)}.encode());
  commit.put(keys::hold(first.id), key);
  commit.put(keys::hold(second), key);
}

Task<Result<std::optional<Commit>>> plan_further_hold(const Base& base, DataHold existing, DataId added,
                                                      client::CallContext context) {
  CO_TRY(auto held, co_await read_held_data(base, base.client.group_of_key(existing.home), existing.id, context));
  if (!held) co_return std::optional<Commit>();
  ++held->record.holds;
  held->commit.put(held->key, held->record.encode());
  held->commit.put(keys::hold(added), held->key);
  co_return std::optional(std::move(held->commit));
}

Task<Result<void>> release_hold(const Base& base, engine::GroupId group, DataId hold, client::CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(auto held, co_await read_held_data(base, group, hold, context));
    if (!held) co_return Result<void>{};
    Commit& commit = held->commit;
    commit.erase(keys::hold(hold));
    if (--held->record.holds > 0) {
      commit.put(held->key, held->record.encode());
    } else {
      commit.erase(held->key);
      commit.put(keys::garbage(base.wall.unix_ns(), hold.lease()), GarbageRecord{.data = held->record.runs}.encode());
    }
    CO_TRY(const auto blocked, co_await commit.run(base.client, group, mem::Purpose::internal, context.deadline));
    if (!blocked) co_return Result<void>{};
  }
  co_return Error(Errc::busy, "copies of an object are made or deleted too often");
}

}  // namespace cairn::object
