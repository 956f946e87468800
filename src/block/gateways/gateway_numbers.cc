#include "block/gateways/gateway_numbers.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <string>
#include <utility>

#include "base/crc32c.h"
#include "block/paths.h"
#include "client/pagers.h"
#include "control/sealed_message.h"

namespace cairn::block {
namespace {

constexpr std::string_view kPrefix = "gw/";
constexpr size_t kCollisionsBeforeSpreading = 15;

}  // namespace

std::string gateway_number_key(uint16_t number) { return fmt::format("{}{:05}", kPrefix, number); }

Task<Result<std::map<uint16_t, Id128>>> gateway_numbers(client::Client& client, client::CallContext context) {
  std::map<uint16_t, Id128> numbers;
  const kv::ScanOptions range{.begin = gateway_number_key(1), .end = gateway_number_key(Paths::kMostGateways + 1)};
  CO_TRY(const auto items, co_await client::scan_all(client, client.system_group(), range, context));
  for (const auto& [key, value] : items) {
    uint16_t number = 0;
    std::from_chars(key.data() + kPrefix.size(), key.data() + key.size(), number);
    CO_TRY(numbers[number], control::parse_id(value, "a gateway's number"));
  }
  co_return numbers;
}

Task<Result<uint16_t>> number_of_gateway(client::Client& client, Id128 gateway, client::CallContext context,
                                         uint16_t lowest) {
  for (size_t collisions = 0;; ++collisions) {
    CO_TRY(const auto numbers, co_await gateway_numbers(client, context));
    std::vector<uint16_t> unused;
    for (uint16_t number = lowest; number <= Paths::kMostGateways; ++number) {
      const auto at = numbers.find(number);
      if (at != numbers.end() && at->second == gateway) co_return number;
      if (at == numbers.end()) unused.push_back(number);
    }
    if (unused.empty()) {
      co_return Error(Errc::no_space, fmt::format("the limit of {} gateways is reached: remove an unused one (cairn "
                                                  "gateway list, cairn gateway remove)",
                                                  Paths::kMostGateways));
    }
    // The lowest, unless many ask at once, as after an upgrade: each round would have only one winner.
    const size_t choice =
        collisions < kCollisionsBeforeSpreading ? 0 : crc32c(std::as_bytes(std::span(gateway.bytes))) % unused.size();
    const uint16_t free = unused[choice];
    kv::Batch batch{.conditions = {{.key = gateway_number_key(free), .kind = kv::Condition::Kind::absent}},
                    .mutations = {{gateway_number_key(free), control::id_bytes(gateway)}}};
    auto stored = co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
    if (stored) co_return free;
    // Another one was faster.
    if (stored.code() != Errc::condition_failed) co_return std::move(stored).error();
  }
}

Task<Result<void>> forget_gateway(client::Client& client, uint16_t number, client::CallContext context) {
  kv::Batch batch{.conditions = {{.key = gateway_number_key(number), .kind = kv::Condition::Kind::present}},
                  .mutations = {{gateway_number_key(number), std::nullopt}}};
  auto done = co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
  if (done.code() == Errc::condition_failed) {
    co_return Error(Errc::not_found, fmt::format("no gateway has the number {}", number));
  }
  co_return done;
}

Task<Result<void>> forget_gateways(client::Client& client, std::vector<Id128> gateways, client::CallContext context) {
  CO_TRY(const auto numbers, co_await gateway_numbers(client, context));
  kv::Batch batch;
  for (const auto& [number, gateway] : numbers) {
    if (std::ranges::find(gateways, gateway) == gateways.end()) continue;
    batch.conditions.push_back(
        {.key = gateway_number_key(number), .kind = kv::Condition::Kind::equals, .value = control::id_bytes(gateway)});
    batch.mutations.push_back({gateway_number_key(number), std::nullopt});
  }
  if (batch.mutations.empty()) co_return Result<void>{};
  auto done = co_await client.kv_batch(client.system_group(), std::move(batch), mem::Purpose::internal, context);
  if (done.code() == Errc::condition_failed)
    co_return Error(Errc::busy, "the gateway numbers were changed concurrently");
  co_return done;
}

}  // namespace cairn::block
