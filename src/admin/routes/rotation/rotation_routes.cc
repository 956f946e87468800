#include "admin/routes/rotation/rotation_routes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "admin/requests/input.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

// The old cluster key could read these. Other parties hold them too, so only the operator can replace them.
json secrets_not_replaced(const std::string& first_access_key) {
  json secrets = json::array();
  const auto add = [&secrets](const std::string& secret, const std::string& cure) {
    secrets.push_back(json{{"secret", secret}, {"cure", cure}});
  };
  if (!first_access_key.empty()) {
    add("the first access key, which is on every device",
        "cairn key create, then cairn key remove " + first_access_key);
  }
  add("other access keys, and Swift's temporary URL keys", "create new ones, and remove the old");
  add("SMB passwords", "cairn user password USER");
  add("secrets of NVMe and iSCSI hosts", "give each host a new one");
  add("credentials of remotes, webhooks and the key server", "change them at their servers");
  add("keys that seal backups", "back up to a new remote with a new key");
  add("master keys of SSE-S3 and SSE-KMS", "cairn kms rotate, then copy the objects onto themselves");
  add("named tokens and client keys", "remove any that you did not create");
  return secrets;
}

// False: there are no providers.
Task<Result<bool>> rotate_provider_keys(object::Directory& directory, const Call& call, int64_t now_unix_ns) {
  bool has_any = false;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    identity::Changes changes;
    for (const auto& [name, provider] : catalog.providers())
      changes.providers.emplace_back(*provider).rotate_keys(call.secrets, now_unix_ns);
    has_any = !changes.providers.empty();
    return changes;
  };
  const client::CallContext context{.deadline = call.clock.now() + seconds(10), .cancel = call.cancel};
  if (directory.can_group("")) CO_TRY(co_await directory.catalog().change(edit, context));
  co_return has_any;
}

}  // namespace

std::vector<Route> RotationRoutes::routes() {
  return {
      {"POST", "/v1/cluster/rotate-keys", kAdministrators, handler(&RotationRoutes::rotate_keys), Input::body},
  };
}

JsonTask RotationRoutes::rotate_keys(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"without", "force"}));
  KeyRotator::Options options;
  CO_TRY(options.force, flag_member(body, "force"));
  if (has_member(body, "without")) {
    const json& list = body.at("without");
    if (!list.is_array() || !std::all_of(list.begin(), list.end(), [](const json& one) { return one.is_string(); })) {
      co_return Error(Errc::invalid_argument, "'without' must be a list of names, ids or addresses of nodes");
    }
    options.without = list.get<std::vector<std::string>>();
  }
  if (rotator_ == nullptr) co_return Error(Errc::unsupported, "this process can't rotate keys");
  CO_TRY(const KeyRotator::Progress progress, co_await rotator_->advance(std::move(options)));

  json answer{{"phase", std::string(cluster::phase_name(progress.phase))}, {"left_out", progress.left_out}};
  // A named token expires and can be removed, so it does not get the admin token.
  const bool has_admin_token = call.request.principal && call.request.principal->name.empty();
  if (has_admin_token && progress.phase >= cluster::RotationPhase::added) answer["admin_token"] = progress.admin_token;
  if (progress.phase != cluster::RotationPhase::finished) co_return answer;

  std::vector<std::string> replaced{"the cluster key", "the admin token"};
  if (progress.is_cluster) replaced.insert(replaced.end(), {"all join tokens", "etcd's certificate authority"});
  const Result<bool> providers = co_await rotate_provider_keys(objects_.directory(), call, wall_clock_.unix_ns());
  if (providers.value_or(false)) replaced.emplace_back("the keys that sign sessions from identity providers");
  answer["replaced"] = replaced;
  const auto first_key = co_await objects_.get_access_key(progress.first_access_key, call.within(seconds(3)));
  answer["not_replaced"] = secrets_not_replaced(first_key.code() == Errc::not_found ? "" : progress.first_access_key);
  if (!providers) {
    answer["not_replaced"].push_back(json{{"secret", "the keys that sign sessions from identity providers"},
                                          {"cure", "rotate again; this failed: " + providers.error().message()}});
  }
  if (providers.value_or(true)) {
    answer["not_replaced"].push_back(
        json{{"secret", "temporary credentials from identity providers, for up to 12 hours"},
             {"cure", "disable and enable each provider"}});
    answer["not_replaced"].push_back(json{{"secret", "passwords and client secrets of identity providers"},
                                          {"cure", "change them at their servers"}});
  }
  co_return answer;
}

}  // namespace cairn::admin
