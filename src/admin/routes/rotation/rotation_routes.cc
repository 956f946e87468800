// The rotation of the cluster's secrets.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <string>
#include <utility>
#include <vector>

#include "access/acl.h"
#include "admin/key_rotator.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/domain/computer_password.h"
#include "admin/routes/groups.h"
#include "admin/secrets.h"
#include "identity/key_uses.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

constexpr size_t kLoginsPerRotationBatch = 200;
constexpr Duration kS3RiskTimeout = seconds(15);
constexpr const char* kReplacementKeyNote = "replaces the first key";

void note_not_replaced(json& answer, const std::string& secret, const std::string& cure) {
  answer["not_replaced"].push_back(json{{"secret", secret}, {"cure", cure}});
}

// `outcome` is false if there was no such secret.
void note_replacement(json& answer, const std::string& secret, const Result<bool>& outcome) {
  if (outcome.value_or(false)) answer["replaced"].push_back(secret);
  if (outcome) return;
  answer["failed"].push_back(secret + ": " + outcome.error().message());
  note_not_replaced(answer, secret, "rotate again");
}

// The old cluster key could read these. Other parties hold them too, so only the operator can replace them.
void note_secrets_of_others(json& answer) {
  const auto add = [&answer](const char* secret, const char* cure) { note_not_replaced(answer, secret, cure); };
  add("other access keys, and Swift's temporary URL keys", "create new ones, and remove the old");
  add("passwords of users", "cairn user password USER");
  add("secrets of NVMe and iSCSI hosts", "give each host a new one");
  add("credentials of remotes, webhooks and the key server", "change them at their servers");
  add("keys that seal backups", "back up to a new remote with a new key");
  add("the master key of SSE-S3", "cairn kms rotate --sse-s3");
  add("master keys of SSE-KMS", "cairn kms rotate NAME");
  add("keys of encrypted objects",
      "see \"Re-encrypt objects\" in the encryption guide; a plain copy drops the encryption");
  add("named tokens and client keys", "remove any that you did not create");
}

// The first access key if it still exists, and the keys that earlier rotations have put in its place.
Task<Result<std::vector<std::string>>> find_generated_keys(object::ObjectStore& objects, std::string first_key,
                                                           object::CallContext context) {
  CO_TRY(const auto keys, co_await objects.list_access_keys(context));
  std::vector<std::string> names;
  for (const auto& one : keys) {
    const bool is_replacement = one.note == kReplacementKeyNote && one.user == access::kAdministrator;
    if (one.access_key == first_key || is_replacement) names.push_back(one.access_key);
  }
  co_return names;
}

// Why S3 clients may hold secrets that a rotation revokes. Empty: nothing suggests that.
Task<Result<std::string>> find_s3_risk(const Call& call, std::string first_key) {
  const object::CallContext context = call.within(kS3RiskTimeout);
  const client::CallContext reading{.deadline = context.deadline, .cancel = call.cancel};
  std::vector<std::string> risks;
  CO_TRY(const auto keys, co_await find_generated_keys(call.api.objects, first_key, context));
  CO_TRY(const auto uses, co_await identity::read_key_uses(call.api.client, reading));
  for (const std::string& key : keys) {
    if (uses.contains(key)) {
      risks.push_back(fmt::format("the first access key {} has been used (see 'cairn key list')", key));
    } else if (key == first_key) {
      // Uses before cluster format 4 have left no record.
      CO_TRY(const auto buckets, co_await call.api.objects.list_buckets(context));
      if (!buckets.empty()) risks.push_back(fmt::format("the first access key {} may be in use for a bucket", key));
    }
  }
  // Temporary credentials are not stored, so any enabled provider may have some.
  CO_TRY(const identity::CatalogPtr catalog, co_await call.directory().catalog().read(reading));
  for (const auto& [name, provider] : catalog->providers()) {
    if (!provider->disabled) risks.push_back(fmt::format("they may have temporary credentials from '{}'", name));
  }
  co_return fmt::format("{}", fmt::join(risks, ", and "));
}

// The new key is stored first, so that a repetition after a crash finds one to replace.
Task<Result<bool>> replace_first_access_key(const Call& call, std::string name, int64_t now_unix_ns, json* answer) {
  CO_TRY(const auto revoked, co_await find_generated_keys(call.api.objects, std::move(name), call.within()));
  if (revoked.empty()) co_return false;
  CO_TRY(auto key, co_await call.api.objects.get_access_key(revoked.front(), call.within()));
  key.access_key = random_access_key(call.secrets);
  key.secret_key = random_secret_key(call.secrets);
  key.created_unix_ns = now_unix_ns;
  key.note = kReplacementKeyNote;
  CO_TRY(co_await call.api.objects.put_access_key(key, call.within()));
  (*answer)["access_key"] = key.access_key;
  (*answer)["secret_key"] = key.secret_key;
  for (const std::string& old : revoked) CO_TRY(co_await call.api.objects.remove_access_key(old, call.within()));
  co_return true;
}

// Whoever has a local user's secret can sign its logins. Those of other users also need their provider's key.
Task<Result<bool>> rotate_login_secrets(object::Directory& directory, const Call& call) {
  CO_TRY(const auto users, co_await directory.list_users(call.within()));
  std::vector<std::vector<std::string>> batches;
  for (const object::User& user : users) {
    if (user.login_secret.empty() || !user.outside_id.empty()) continue;
    if (batches.empty() || batches.back().size() == kLoginsPerRotationBatch) batches.emplace_back();
    batches.back().push_back(user.name);
  }
  const auto edit = [&call](object::User& user) {
    if (!user.login_secret.empty()) user.login_secret = random_secret_key(call.secrets);
    return Result<void>();
  };
  for (const auto& names : batches) CO_TRY(co_await directory.update_users(names, edit, call.within()));
  co_return !batches.empty();
}

// False: there are no providers.
Task<Result<bool>> rotate_provider_keys(object::Directory& directory, const Call& call, int64_t now_unix_ns,
                                        bool revokes) {
  bool has_any = false;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    identity::Changes changes;
    for (const auto& [name, provider] : catalog.providers()) {
      identity::Provider& changed = changes.providers.emplace_back(*provider);
      if (revokes) {
        changed.reset_keys(call.secrets);
      } else {
        changed.rotate_keys(call.secrets, now_unix_ns);
      }
    }
    has_any = !changes.providers.empty();
    return changes;
  };
  const client::CallContext context{.deadline = call.api.clock.now() + seconds(10), .cancel = call.cancel};
  CO_TRY(co_await directory.catalog().change(edit, context));
  co_return has_any;
}

Result<KeyRotator::Options> parse_rotation_options(const Request& request) {
  TRY(const json body, parse_body(request, {"without", "force", "revoke_s3", "keep_s3"}));
  KeyRotator::Options options;
  TRY(options.revoke_s3, flag_member(body, "revoke_s3"));
  TRY(options.keep_s3, flag_member(body, "keep_s3"));
  if (options.revoke_s3 && options.keep_s3)
    return Error(Errc::invalid_argument, "give only one of 'revoke_s3' and 'keep_s3'");
  TRY(options.force, flag_member(body, "force"));
  TRY(options.without, name_list_member(body, "without"));
  return options;
}

JsonTask rotate_keys(const Call& call) {
  CO_TRY(KeyRotator::Options options, parse_rotation_options(call.request));
  if (call.api.rotator == nullptr) co_return Error(Errc::unsupported, "this process can't rotate keys");
  const std::string first_key = call.api.rotator->first_access_key();
  if (!options.revoke_s3 && !options.keep_s3) {
    // An error must not stop a rotation that has begun, which can go on without the system group.
    const Result<std::string> risk = co_await find_s3_risk(call, first_key);
    options.s3_risk = risk ? *risk : "it is unknown which secrets they use: " + risk.error().to_string();
  }
  CO_TRY(const KeyRotator::Progress progress, co_await call.api.rotator->advance(options));

  json answer{{"phase", std::string(cluster::phase_name(progress.phase))}, {"left_out", progress.left_out}};
  // A named token expires and can be removed, so it does not get the admin token.
  const bool has_admin_token = call.request.principal && call.request.principal->name.empty();
  if (has_admin_token && progress.phase >= cluster::RotationPhase::added) answer["admin_token"] = progress.admin_token;
  if (progress.phase != cluster::RotationPhase::finished) co_return answer;

  answer["replaced"] = progress.secrets;
  answer["failed"] = json::array();
  const int64_t now_unix_ns = call.api.wall_clock.unix_ns();
  const bool revokes = progress.revoke_s3;
  if (revokes) {
    const Result<bool> key = co_await replace_first_access_key(call, first_key, now_unix_ns, &answer);
    note_replacement(answer, "the first access key", key);
  } else if ((co_await call.api.objects.get_access_key(first_key, call.within(seconds(3)))).code() != Errc::not_found) {
    note_not_replaced(answer, "the first access key, which is on every device",
                      "cairn key create --user admin, then cairn key remove " + first_key);
  }
  const Result<bool> logins = co_await rotate_login_secrets(call.directory(), call);
  note_replacement(answer, "the keys that sign users' logins", logins);
  const Result<bool> providers = co_await rotate_provider_keys(call.directory(), call, now_unix_ns, revokes);
  note_replacement(answer, "the keys that sign sessions from identity providers", providers);
  const Result<bool> computer = co_await ComputerPassword(call.api.files, call.api.directories, call.api.wall_clock)
                                    .replace(call.secrets, call.cancel);
  note_replacement(answer, "the computer account's password", computer);
  if (computer.value_or(false))
    note_not_replaced(answer, "Kerberos tickets for the computer's old password, for 12 hours", "cairn domain join");
  if (answer["failed"].empty()) {
    co_await call.api.client.await_copies(call.api.client.system_group(), call.api.clock.now(), call.cancel);
    // An error response would lose the new access key.
    const Result<void> concluded = co_await call.api.rotator->conclude(std::move(options));
    if (!concluded) answer["failed"].push_back("the record of the rotation: " + concluded.error().message());
  }
  note_secrets_of_others(answer);
  if (!providers.value_or(true)) co_return answer;
  note_not_replaced(answer, "passwords and client secrets of identity providers", "change them at their servers");
  if (!revokes) {
    note_not_replaced(answer, "temporary credentials from identity providers, for up to 12 hours",
                      "cairn cluster rotate-keys --revoke-s3");
  }
  co_return answer;
}

}  // namespace

std::vector<Route> rotation_routes() {
  return {
      {"POST", "/v1/cluster/rotate-keys", kAdministrators, &rotate_keys, Input::body},
  };
}

}  // namespace cairn::admin
