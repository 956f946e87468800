#include "backup/jobs/fenced_store.h"

#include "base/log.h"
#include "client/losses.h"
#include "client/pagers.h"
#include "kv/batch.h"
#include "kv/prefix_store.h"

namespace cairn::backup {
namespace {

constexpr const char* kManagerEpochKey = "O/epoch";

}  // namespace

FencedStore::FencedStore(const Environment& environment, client::Client& client)
    : rng_(environment.secrets),
      client_(client),
      last_loss_(client::last_loss(client, client.system_group())),
      order_(environment.loop) {}

Error FencedStore::not_leading() { return {Errc::unavailable, "this node does not manage backups now; try again"}; }

Task<Result<void>> FencedStore::open() {
  CO_TRY(epoch_, co_await get(kManagerEpochKey));
  if (epoch_) CO_TRY(co_await claim());
  co_return Result<void>();
}

Task<Result<void>> FencedStore::claim() {
  // Random, because a counter would repeat after the system group has lost writes.
  std::string epoch = Id128::random(rng_).to_string();
  CO_TRY(co_await commit({kv::Mutation{kManagerEpochKey, epoch}}));
  epoch_ = std::move(epoch);
  co_return Result<void>();
}

Task<Result<void>> FencedStore::commit(std::vector<kv::Mutation> mutations) {
  if (client::last_loss(client_, client_.system_group()) != last_loss_) end();
  if (ended()) co_return not_leading();
  using Kind = kv::Condition::Kind;
  kv::Batch batch{.conditions = {{kManagerEpochKey, epoch_ ? Kind::equals : Kind::absent, epoch_.value_or("")}},
                  .mutations = std::move(mutations)};
  // Internal, because a full cluster must still prune its snapshots and make backups.
  auto stored =
      co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, {.cancel = token()});
  if (stored) co_return stored;
  const bool deposed = ended() || stored.code() == Errc::condition_failed;
  end();
  if (deposed) co_return not_leading();
  LOG(info, "restarting the backup manager after a failed write: {}", stored.error().to_string());
  co_return std::move(stored).error().with_context("storing the state of backups");
}

Task<Result<void>> FencedStore::write(std::vector<kv::Mutation> mutations) {
  CO_TRY(const auto turn, co_await order_.take("", {}));
  if (!epoch_) CO_TRY(co_await claim());
  co_return co_await commit(std::move(mutations));
}

Task<Result<void>> FencedStore::confirm() {
  CO_TRY(const auto turn, co_await order_.take("", {}));
  if (!ended()) {
    CO_TRY(const auto stored, co_await get(kManagerEpochKey));
    if (stored != epoch_) end();
  }
  if (ended()) co_return not_leading();
  co_return Result<void>();
}

Task<Result<std::optional<std::string>>> FencedStore::get(std::string key) {
  auto value = co_await client_.kv_get(client_.system_group(), std::move(key), {.cancel = token()});
  if (ended()) co_return not_leading();
  co_return value;
}

Task<Result<std::vector<kv::KeyValue>>> FencedStore::scan(std::string prefix) {
  ASSERT(prefix.ends_with('/'));
  return client::scan_all(client_, client_.system_group(), {.begin = prefix, .end = kv::prefix_end(prefix)},
                          {.cancel = token()});
}

Task<Result<std::string>> FencedCell::load() {
  CO_TRY(auto value, co_await store_.get(key_));
  // A deposed leader must not act on what its successor has stored.
  CO_TRY(co_await store_.confirm());
  co_return std::move(value).value_or("");
}

Task<Result<void>> FencedCell::store(std::string value) {
  if (value.size() > kv::kMaxBatchBytes - 4096) co_return Error(Errc::too_large, "the job's checkpoint exceeds 1 MiB");
  co_return co_await store_.write({kv::Mutation{key_, std::move(value)}});
}

}  // namespace cairn::backup
