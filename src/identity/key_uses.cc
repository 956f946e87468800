#include "identity/key_uses.h"

#include <functional>
#include <utility>

#include "base/decimal.h"
#include "identity/catalog_store.h"

namespace cairn::identity {
namespace {

constexpr Duration kUseResolution = seconds(3600);
constexpr Duration kUseTimeout = seconds(30);
constexpr Duration kUseBatchPause = milliseconds(100);
constexpr Duration kUseRetryPause = seconds(60);
constexpr size_t kUsesPerBatch = 500;

}  // namespace

Task<Result<std::map<std::string, int64_t>>> read_key_uses(client::Client& client, client::CallContext context) {
  CO_TRY(const auto records, co_await scan_records(client, kKeyUsePrefix, context));
  std::map<std::string, int64_t> uses;
  for (const kv::KeyValue& item : records) {
    if (const auto unix_ns = parse_decimal<int64_t>(item.value)) uses[item.key] = *unix_ns;
  }
  co_return uses;
}

void KeyUses::note(const std::string& access_key, int64_t created_unix_ns, int64_t now_unix_ns) {
  if (const int64_t hour = now_unix_ns / kUseResolution.ns; std::exchange(hour_, hour) != hour) noted_.clear();
  if (!noted_.insert(std::hash<std::string>()(access_key) ^ static_cast<uint64_t>(created_unix_ns)).second) return;
  pending_[access_key] = now_unix_ns;
  if (!std::exchange(flushing_, true)) background_.spawn(&KeyUses::flush, this);
}

Task<void> KeyUses::flush() {
  while (!pending_.empty() && !background_.token().cancelled()) {
    std::map<std::string, int64_t> uses;
    while (!pending_.empty() && uses.size() < kUsesPerBatch) uses.insert(pending_.extract(pending_.begin()));
    const Result<void> stored = co_await store(uses);
    if (!stored) pending_.merge(uses);
    if (pending_.empty()) break;
    const bool works = stored || stored.code() == Errc::condition_failed;
    (void)co_await background_.loop().sleep(works ? kUseBatchPause : kUseRetryPause, background_.token());
  }
  flushing_ = false;
}

Task<Result<void>> KeyUses::store(const std::map<std::string, int64_t>& uses) {
  const client::CallContext context{.deadline = background_.loop().now() + kUseTimeout, .cancel = background_.token()};
  kv::Batch batch;
  for (const auto& [name, unix_ns] : uses) {
    // Nothing would erase the time of a key that has been removed.
    CO_TRY(const auto key, co_await client_.kv_get(client_.system_group(), key_prefix_ + name, context));
    if (!key) continue;
    batch.conditions.push_back({key_prefix_ + name, kv::Condition::Kind::present});
    batch.mutations.push_back({std::string(kKeyUsePrefix) + name, std::to_string(unix_ns)});
  }
  if (batch.mutations.empty()) co_return Result<void>();
  co_return co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context);
}

}  // namespace cairn::identity
