#include "admin/requests/keyed_request.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "base/hex.h"
#include "client/pagers.h"
#include "control/cluster_map.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "kv/prefix_store.h"

namespace cairn::admin {
namespace {

constexpr std::string_view kRequestKeyPrefix = "T/request/";
constexpr uint8_t kRequestType = 98;
constexpr uint8_t kRequestVersion = 1;
constexpr size_t kMaxRequestKeyBytes = 255;
// Each new record looks at so many others. Their keys are random, so few expired ones stay, and no task has to run.
constexpr size_t kNeighboursChecked = 16;

}  // namespace

uint64_t DerivedSecrets::next() {
  const Sha256 block = hmac_sha256(key_, std::to_string(counter_++));
  uint64_t number = 0;
  for (const std::byte one : std::span(block).first<sizeof number>())
    number = number << 8 | std::to_integer<uint64_t>(one);
  return number;
}

std::string KeyedRequest::Record::seal() const {
  return control::seal(kRequestType, kRequestVersion, file::encode(*this));
}

Result<KeyedRequest::Record> KeyedRequest::Record::unseal(std::string_view sealed) {
  TRY(const std::string_view bytes, control::unseal(kRequestType, kRequestVersion, "a request's record", sealed));
  Record record;
  if (!file::decode(bytes, record)) return Error(Errc::corrupt, "a request's record: can't be parsed");
  return record;
}

// With the principal's id, so that no token gets the secrets of another's request.
KeyedRequest::KeyedRequest(const Request& request, client::Client& client, Time deadline)
    : request_(request),
      client_(client),
      context_{.deadline = deadline},
      key_(std::string(kRequestKeyPrefix) +
           to_hex(sha256(file::encode(request.principal->id, request.idempotency_key)))) {}

Task<Result<void>> KeyedRequest::begin(int64_t now_unix_ns, Id128 new_seed) {
  const std::string& key = request_.idempotency_key;
  if (key.size() > kMaxRequestKeyBytes || !std::ranges::all_of(key, [](char c) { return c > ' ' && c <= '~'; })) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("Idempotency-Key must have 1 to {} visible ASCII characters; a random UUID is best",
                                kMaxRequestKeyBytes));
  }
  const std::string digest =
      to_hex(hmac_sha256(std::as_bytes(std::span(key)), file::encode(request_.path, request_.body)));
  for (;;) {
    CO_TRY(const auto stored, co_await client_.kv_get(client_.system_group(), key_, context_));
    if (stored) {
      CO_TRY(record_, Record::unseal(*stored));
      if (now_unix_ns < record_.expires_unix_ns) break;
    }
    record_ = {.expires_unix_ns = now_unix_ns + kLifetime.ns, .digest = digest, .seed = new_seed};
    const Result<void> replaced = co_await replace(key_, stored, record_.seal());
    if (replaced.code() == Errc::condition_failed) continue;
    if (replaced) (void)co_await erase_expired_neighbours(now_unix_ns);
    co_return replaced;
  }
  if (record_.digest == digest) co_return Result<void>{};
  co_return Error(
      Errc::condition_failed,
      "this Idempotency-Key was used for another path or body; repeat that request exactly, or use a new key");
}

DerivedSecrets KeyedRequest::secrets() const {
  return DerivedSecrets(hmac_sha256(std::as_bytes(std::span(record_.seed.bytes)), request_.idempotency_key));
}

Task<Result<void>> KeyedRequest::complete() {
  const std::string before = record_.seal();
  if (std::exchange(record_.complete, true)) co_return Result<void>{};
  auto replaced = co_await replace(key_, before, record_.seal());
  // Another attempt was faster.
  if (replaced.code() == Errc::condition_failed) co_return Result<void>{};
  co_return replaced;
}

Task<Result<void>> KeyedRequest::replace(std::string key, std::optional<std::string> before,
                                         std::optional<std::string> after) {
  using Kind = kv::Condition::Kind;
  kv::Batch batch{.conditions = {{key, before ? Kind::equals : Kind::absent, before.value_or("")}},
                  .mutations = {{key, std::move(after)}}};
  co_return co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context_);
}

Task<Result<void>> KeyedRequest::erase_expired_neighbours(int64_t now_unix_ns) {
  constexpr size_t kEachWay = kNeighboursChecked / 2;
  const kv::ScanOptions above{.begin = key_, .end = kv::prefix_end(kRequestKeyPrefix), .max_items = kEachWay};
  const kv::ScanOptions below{
      .begin = std::string(kRequestKeyPrefix), .end = key_, .max_items = kEachWay, .reverse = true};
  for (const kv::ScanOptions* range : {&above, &below}) {
    CO_TRY(const auto found, co_await client::scan_all(client_, client_.system_group(), *range, context_, kEachWay));
    for (const kv::KeyValue& item : found) {
      CO_TRY(const Record record, Record::unseal(item.value));
      if (record.expires_unix_ns <= now_unix_ns) CO_TRY(co_await replace(item.key, item.value, std::nullopt));
    }
  }
  co_return Result<void>{};
}

}  // namespace cairn::admin
