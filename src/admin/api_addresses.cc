// Floating addresses.
#include <utility>

#include "admin/file_routes.h"
#include "file/file_client.h"
#include "file/floating/address_store.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

file::AddressStore addresses_of(const ObjectCall& call) { return file::AddressStore(call.context.files->client()); }

}  // namespace

JsonTask list_addresses(const ObjectCall& call) {
  // Long enough for the nodes' clocks to differ.
  constexpr Duration kSilentTime = seconds(10);
  CO_TRY(const auto all, co_await addresses_of(call).list({.deadline = call.within().deadline}));
  json list = json::array();
  for (const file::FloatingAddress& one : all) {
    const file::AddressRecord& record = one.record;
    const bool held = record.renewed_unix_ns + kSilentTime.ns > call.context.wall_clock.unix_ns();
    list.push_back({{"address", one.name},
                    {"node", held ? json(record.holder.to_string()) : json()},
                    {"node_name", held ? json(record.holder_name) : json()},
                    {"connections", held ? record.connections.size() : 0}});
  }
  co_return json{{"addresses", std::move(list)}};
}

JsonTask add_address(const ObjectCall& call) {
  CO_TRY(const json body, parse_body(call.request, {"address"}));
  CO_TRY(const std::string text, text_member(body, "address", kMaxNameBytes));
  CO_TRY(const Address address, file::parse_floating_address(text));
  CO_TRY(co_await call.context.check_floating_address(address));
  CO_TRY(co_await addresses_of(call).add(address, {.deadline = call.within().deadline}));
  co_return json{{"address", file::host_text(address)}};
}

JsonTask remove_address(const ObjectCall& call) {
  CO_TRY(const Address address, file::parse_floating_address(call.name));
  CO_TRY(co_await addresses_of(call).remove(address, {.deadline = call.within().deadline}));
  co_return json{{"deleted", file::host_text(address)}};
}

}  // namespace cairn::admin
