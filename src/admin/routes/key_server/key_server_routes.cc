// The key server that wraps the master keys. No response contains its credential.
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "object/directory.h"
#include "object/key_server_control.h"
#include "object/object_store.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxTransitSecretBytes = 4096;
constexpr size_t kMaxTransitCaBytes = 16'384;

// Vault's own commands print paths with a slash at the end.
Result<void> read_transit_path(const json& body, const char* name, std::string& path) {
  if (!has_member(body, name)) return {};
  TRY(path, text_member(body, name, kMaxNameBytes));
  if (path.ends_with('/')) path.pop_back();
  return {};
}

Result<object::TransitSettings> transit_settings_of(const json& body) {
  object::TransitSettings settings;
  TRY(read_transit_path(body, "url", settings.url));
  TRY(read_transit_path(body, "namespace", settings.vault_namespace));
  TRY(read_transit_path(body, "transit_mount", settings.transit_mount));
  TRY(read_transit_path(body, "approle_mount", settings.approle_mount));
  TRY(settings.transit_key, text_member(body, "transit_key", kMaxNameBytes));
  TRY(settings.role_id, text_member(body, "role_id", kMaxNameBytes));
  TRY(settings.secret, text_member(body, "secret", kMaxTransitSecretBytes));
  TRY(settings.ca_pem, text_member(body, "ca_pem", kMaxTransitCaBytes));
  if (settings.role_id.empty() && has_member(body, "approle_mount"))
    return Error(Errc::invalid_argument, "an AppRole mount needs a role id");
  return settings;
}

object::KeyServerControl key_server_of(const Call& call) {
  return object::KeyServerControl(call.directory().master_keys(), call.cancel);
}

JsonTask show_key_server(const Call& call) {
  CO_TRY(const object::KeyServerStatus status, co_await key_server_of(call).status());
  json answer = {{"state", "none"},
                 {"keys", status.keys.size()},
                 {"unencrypted_keys", status.plain_keys()},
                 {"unreadable_keys", status.unreadable_keys()}};
  if (!status.server) co_return answer;
  const object::TransitSettings& transit = status.server->transits.front();
  answer["state"] = status.server->removing ? "removing" : status.is_unfinished() ? "unfinished" : "active";
  answer["url"] = transit.url;
  answer["namespace"] = transit.vault_namespace;
  answer["transit_mount"] = transit.transit_mount;
  answer["transit_key"] = transit.transit_key;
  answer["login"] = transit.role_id.empty() ? "token" : "approle";
  co_return answer;
}

JsonTask show_with_token_warning(const Call& call) {
  CO_TRY(json answer, co_await show_key_server(call));
  const std::string warning = co_await key_server_of(call).renew_token();
  if (!warning.empty()) answer["token_warning"] = warning;
  co_return answer;
}

JsonTask set_key_server(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"url", "namespace", "transit_mount", "transit_key", "approle_mount",
                                                    "role_id", "secret", "ca_pem", "allow_unreadable"}));
  CO_TRY(object::TransitSettings settings, transit_settings_of(body));
  CO_TRY(const bool allow_unreadable, flag_member(body, "allow_unreadable"));
  CO_TRY(co_await key_server_of(call).set(std::move(settings), allow_unreadable));
  co_return co_await show_with_token_warning(call);
}

JsonTask test_key_server(const Call& call) {
  CO_TRY(co_await key_server_of(call).test());
  co_return co_await show_with_token_warning(call);
}

JsonTask rewrap_keys(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"allow_unreadable"}));
  CO_TRY(const bool allow_unreadable, flag_member(body, "allow_unreadable"));
  CO_TRY(co_await key_server_of(call).rewrap(allow_unreadable));
  co_return co_await show_key_server(call);
}

JsonTask remove_key_server(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"store_keys_unencrypted", "allow_unreadable"}));
  CO_TRY(const bool agreed, flag_member(body, "store_keys_unencrypted"));
  CO_TRY(const bool allow_unreadable, flag_member(body, "allow_unreadable"));
  if (!agreed) {
    co_return Error(
        Errc::invalid_argument,
        "without a key server, the master keys are stored unencrypted on the devices; confirm that with "
        "--store-keys-unencrypted (store_keys_unencrypted in the API), or move them with cairn kms server set");
  }
  CO_TRY(co_await key_server_of(call).remove(allow_unreadable));
  co_return co_await show_key_server(call);
}

}  // namespace

std::vector<Route> key_server_routes() {
  return {
      {"GET", "/v1/kms/server", kViewers, &show_key_server},
      {"POST", "/v1/kms/server", kAdministrators, &set_key_server, Input::body},
      {"POST", "/v1/kms/server/test", kAdministrators, &test_key_server},
      {"POST", "/v1/kms/server/rewrap", kAdministrators, &rewrap_keys, Input::body},
      {"POST", "/v1/kms/server/remove", kAdministrators, &remove_key_server, Input::body},
  };
}

}  // namespace cairn::admin
