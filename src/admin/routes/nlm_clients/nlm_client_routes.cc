// The NFSv3 clients that use locks in a file system.
#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "base/printable.h"
#include "file/catalog.h"
#include "file/client/file_client.h"
#include "file/floating/address_store.h"
#include "file/monitored/host_store.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

Error nlm_clients_unavailable() {
  return {Errc::unavailable, "the file system's NLM clients can't be read or changed now; see 'cairn health'"};
}

// An empty address stands for all.
Task<Result<std::vector<file::MonitoredHost>>> find_nlm_clients(const Call& call, std::string address) {
  const client::CallContext context = call.client_context();
  CO_TRY(const file::FileSystem file_system, co_await file::Catalog(*call.api.files).find(call.name, context));
  file::HostStore store(*call.api.files);
  const auto all = co_await store.list(std::move(address), context);
  if (!all) co_return nlm_clients_unavailable();
  std::vector<file::MonitoredHost> found;
  for (const file::MonitoredHost& host : *all) {
    if (host.file_system != file_system.id) continue;
    const file::FsResult<bool> ended = co_await store.remove_if_ended(host, context);
    if (!ended) co_return nlm_clients_unavailable();
    if (!*ended) found.push_back(host);
  }
  co_return found;
}

JsonTask list_nlm_clients(const Call& call) {
  CO_TRY(const auto hosts, co_await find_nlm_clients(call, ""));
  nlohmann::json list = nlohmann::json::array();
  for (const file::MonitoredHost& host : hosts) {
    list.push_back({{"address", host.address},
                    {"name", printable(host.name)},
                    {"server", host.server},
                    {"statd_confirmed", host.state_confirmed}});
  }
  co_return nlohmann::json{{"clients", std::move(list)}};
}

JsonTask release_nlm_client(const Call& call) {
  CO_TRY(const std::string typed, text_parameter(call.request, "address"));
  const Result<Address> parsed = Address::parse(typed, 0);
  if (!parsed) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("'{}' is not a client's address, such as 192.0.2.7", printable(typed)));
  }
  const std::string address = file::host_text(*parsed);
  CO_TRY(const auto hosts, co_await find_nlm_clients(call, address));
  if (hosts.empty()) {
    co_return Error(Errc::not_found,
                    fmt::format("{0} holds no NFSv3 locks in {1}; see 'cairn fs nlm list {1}'", address, call.name));
  }
  file::HostStore store(*call.api.files);
  for (const file::MonitoredHost& host : hosts) {
    if (!co_await store.release(host, call.client_context())) co_return nlm_clients_unavailable();
  }
  co_return nlohmann::json{{"released", address}};
}

}  // namespace

std::vector<Route> nlm_client_routes() {
  return {
      {"GET", "/v1/file-systems/{}/nlm-clients", kViewers, &list_nlm_clients},
      {"DELETE", "/v1/file-systems/{}/nlm-clients", kOperators, &release_nlm_client, Input::query},
  };
}

}  // namespace cairn::admin
