// Floating addresses.
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "base/time.h"
#include "file/client/file_client.h"
#include "file/floating/address_store.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

file::AddressStore address_store(const Call& call) { return file::AddressStore(call.api.files->client()); }

JsonTask list_addresses(const Call& call) {
  // Long enough for the nodes' clocks to differ.
  constexpr Duration kSilentTime = seconds(10);
  CO_TRY(const auto all, co_await address_store(call).list(call.client_context()));
  json list = json::array();
  for (const file::FloatingAddress& one : all) {
    const file::AddressRecord& record = one.record;
    const bool held = record.renewed_unix_ns + kSilentTime.ns > call.api.wall_clock.unix_ns();
    list.push_back({{"address", one.name},
                    {"node", held ? json(record.holder.to_string()) : json()},
                    {"node_name", held ? json(record.holder_name) : json()},
                    {"connections", held ? record.connections.size() : 0}});
  }
  co_return json{{"addresses", std::move(list)}};
}

JsonTask add_address(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"address"}));
  CO_TRY(const std::string text, text_member(body, "address", kMaxNameBytes));
  CO_TRY(const Address address, file::parse_floating_address(text));
  CO_TRY(co_await call.api.check_floating_address(address));
  CO_TRY(co_await address_store(call).add(address, call.client_context()));
  co_return json{{"address", file::host_text(address)}};
}

JsonTask remove_address(const Call& call) {
  CO_TRY(const Address address, file::parse_floating_address(call.name));
  CO_TRY(co_await address_store(call).remove(address, call.client_context()));
  co_return json{{"deleted", file::host_text(address)}};
}

}  // namespace

std::vector<Route> address_routes() {
  return {
      {"GET", "/v1/addresses", kAllRoles, &list_addresses},
      {"POST", "/v1/addresses", kAdministrators, {&add_address, 201}, Input::body},
      {"DELETE", "/v1/addresses/{}", kAdministrators, &remove_address},
  };
}

}  // namespace cairn::admin
