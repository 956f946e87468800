// Client keys. The key itself is in the response to its creation, and is stored nowhere.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "base/printable.h"
#include "block/catalog.h"
#include "client_keys/key_store.h"
#include "file/catalog.h"
#include "file/client/file_client.h"

namespace cairn::admin {
namespace {

// Without their ids.
Result<std::vector<client_keys::Resource>> key_resources_member(const json& body, const char* member) {
  std::vector<client_keys::Resource> resources;
  if (!has_member(body, member)) return resources;
  const Error invalid(Errc::invalid_argument, fmt::format("'{}' must be a list of at most {} different names", member,
                                                          client_keys::kMaxResourcesOfKey));
  const json& names = body.at(member);
  if (!names.is_array() || names.size() > client_keys::kMaxResourcesOfKey) return invalid;
  for (const json& item : names) {
    if (!item.is_string()) return invalid;
    const auto& name = item.get_ref<const std::string&>();
    if (name.size() > kMaxNameBytes || std::ranges::count(resources, name, &client_keys::Resource::name) > 0)
      return invalid;
    resources.push_back({.name = name});
  }
  return resources;
}

Result<client_keys::KeyRecord> requested_client_key(const Request& request, int64_t unix_ns) {
  TRY(const json body, parse_body(request, {"name", "file_systems", "volumes", "read_only", "valid_seconds"}));
  client_keys::KeyRecord key{.created_unix_ns = unix_ns};
  if (request.principal) key.created_by = request.principal->name;
  TRY(key.name, text_member(body, "name", kMaxNameBytes));
  TRY(key.file_systems, key_resources_member(body, "file_systems"));
  TRY(key.volumes, key_resources_member(body, "volumes"));
  if (key.file_systems.empty() == key.volumes.empty())
    return Error(Errc::invalid_argument, "a client key needs either 'file_systems' (--fs) or 'volumes' (--volume)");
  TRY(key.read_only, flag_member(body, "read_only"));
  if (!has_member(body, "valid_seconds")) return key;
  TRY(const Duration valid, validity_member(body, 0));
  key.expires_unix_ns = unix_ns + valid.ns;
  return key;
}

Result<client_keys::KeyStore> client_key_store(const Call& call) {
  if (call.api.files == nullptr) return Error(Errc::unsupported, "this node has no client keys");
  return client_keys::KeyStore(call.api.files->loop(), call.api.files->client(), call.client_context());
}

json client_key_json(const Call& call, const client_keys::KeyRecord& key, const client_keys::KeyStore& store) {
  constexpr std::array kStateNames{"active", "expired", "suspended"};
  return {{"name", key.name},
          {"file_systems", json_list(key.file_systems, &client_keys::Resource::name)},
          {"volumes", json_list(key.volumes, &client_keys::Resource::name)},
          {"read_only", key.read_only},
          {"created_unix_ns", key.created_unix_ns},
          {"expires_unix_ns", key.expires_unix_ns == 0 ? json() : json(key.expires_unix_ns)},
          {"state", kStateNames.at(std::to_underlying(key.state(call.api.wall_clock.unix_ns(), store.last_loss())))}};
}

Task<Result<void>> find_resource_ids(client_keys::KeyRecord& key, const Call& call) {
  for (client_keys::Resource& file_system : key.file_systems) {
    CO_TRY(const auto found, co_await file::Catalog(*call.api.files).find(file_system.name, call.client_context()));
    file_system.id = found.id;
  }
  client::Client& client = call.api.files->client();
  for (client_keys::Resource& volume : key.volumes) {
    const std::string record = block::VolumeRecord{.name = volume.name}.key();
    CO_TRY(const auto stored, co_await client.kv_get(client.system_group(), record, call.client_context()));
    if (!stored)
      co_return Error(Errc::not_found,
                      fmt::format("there is no volume '{}'; see 'cairn volume list'", printable(volume.name)));
    CO_TRY(const auto found, block::VolumeRecord::decode(*stored));
    volume.id = found.id;
  }
  co_return Result<void>{};
}

JsonTask list_client_keys(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(auto store, client_key_store(call));
  CO_TRY(const auto keys, co_await store.list());
  for (const client_keys::KeyRecord& key : keys) {
    if (page.take(key.name)) page.add(client_key_json(call, key, store));
  }
  co_return page.answer("client_keys");
}

JsonTask create_client_key(const Call& call) {
  CO_TRY(auto key, requested_client_key(call.request, call.api.wall_clock.unix_ns()));
  CO_TRY(auto store, client_key_store(call));
  CO_TRY(co_await find_resource_ids(key, call));
  const srpc::ClientKey secret = key.generate(call.secrets);
  CO_TRY(const auto stored, co_await store.add(key));
  json answer = client_key_json(call, stored, store);
  answer["key"] = secret.text();
  co_return answer;
}

JsonTask resume_client_key(const Call& call) {
  CO_TRY(auto store, client_key_store(call));
  CO_TRY(const auto key, co_await store.resume(call.name));
  co_return client_key_json(call, key, store);
}

JsonTask remove_client_key(const Call& call) {
  CO_TRY(auto store, client_key_store(call));
  CO_TRY(const bool drained, co_await store.revoke(call.name));
  co_return json{{"deleted", call.name}, {"drained", drained}};
}

}  // namespace

std::vector<Route> client_key_routes() {
  return {
      {"GET", "/v1/client-keys", kAdministrators, &list_client_keys, Input::page},
      {"POST", "/v1/client-keys", kAdministrators, {&create_client_key, 201}, Input::body},
      {"DELETE", "/v1/client-keys/{}", kAdministrators, &remove_client_key},
      {"POST", "/v1/client-keys/{}/resume", kAdministrators, &resume_client_key},
  };
}

}  // namespace cairn::admin
