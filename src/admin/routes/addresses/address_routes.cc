#include "admin/routes/addresses/address_routes.h"

#include <utility>

#include "admin/requests/input.h"
#include "file/client/file_client.h"
#include "file/floating/address_store.h"

namespace cairn::admin {

using nlohmann::json;

std::vector<Route> AddressRoutes::routes() {
  return {
      {"GET", "/v1/addresses", kAllRoles, handler(&AddressRoutes::list_addresses)},
      {"POST", "/v1/addresses", kAdministrators, handler(&AddressRoutes::add_address, 201), Input::body},
      {"DELETE", "/v1/addresses/{}", kAdministrators, handler(&AddressRoutes::remove_address)},
  };
}

file::AddressStore AddressRoutes::address_store() { return file::AddressStore(files_->client()); }

JsonTask AddressRoutes::list_addresses(const Call& call) {
  // Long enough for the nodes' clocks to differ.
  constexpr Duration kSilentTime = seconds(10);
  CO_TRY(const auto all, co_await address_store().list(call.client_context()));
  json list = json::array();
  for (const file::FloatingAddress& one : all) {
    const file::AddressRecord& record = one.record;
    const bool held = record.renewed_unix_ns + kSilentTime.ns > wall_clock_.unix_ns();
    list.push_back({{"address", one.name},
                    {"node", held ? json(record.holder.to_string()) : json()},
                    {"node_name", held ? json(record.holder_name) : json()},
                    {"connections", held ? record.connections.size() : 0}});
  }
  co_return json{{"addresses", std::move(list)}};
}

JsonTask AddressRoutes::add_address(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"address"}));
  CO_TRY(const std::string text, text_member(body, "address", kMaxNameBytes));
  CO_TRY(const Address address, file::parse_floating_address(text));
  CO_TRY(co_await check_floating_address_(address));
  CO_TRY(co_await address_store().add(address, call.client_context()));
  co_return json{{"address", file::host_text(address)}};
}

JsonTask AddressRoutes::remove_address(const Call& call) {
  CO_TRY(const Address address, file::parse_floating_address(call.name));
  CO_TRY(co_await address_store().remove(address, call.client_context()));
  co_return json{{"deleted", file::host_text(address)}};
}

}  // namespace cairn::admin
