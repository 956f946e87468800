#include "admin/routes/access_keys/access_key_routes.h"

#include "admin/message.h"
#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "admin/routes/users/user_routes.h"
#include "admin/secrets.h"
#include "base/sha256.h"
#include "base/time.h"
#include "identity/key_uses.h"
#include "object/directory.h"
#include "object/policy_warnings.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxNoteBytes = 256;
constexpr uint64_t kMaxAccessKeySeconds = uint64_t{3650} * 24 * 3600;

json key_json(const object::ObjectStore::AccessKey& key) {
  return {{"access_key", key.access_key},
          {"created_unix_ns", key.created_unix_ns},
          {"expires_unix_ns", nullable_time(key.expires_unix_ns)},
          {"note", key.note},
          {"user", key.user},
          {"restricted", key.restricted},
          {"policy", nullable_text(key.policy)}};
}

Result<void> check_secret_key(std::string_view secret) {
  if (secret.size() < 8 || secret.size() > 128) {
    return Error(Errc::invalid_argument, "a secret key must have 8 to 128 characters");
  }
  for (const char c : secret) {
    if (c < 0x21 || c > 0x7e)
      return Error(Errc::invalid_argument, "a secret key may contain only visible ASCII characters");
  }
  return {};
}

Result<json> parse_new_key(const Request& request) {
  return parse_body(request, {"access_key", "secret_key", "note", "user", "restricted", "policy", "valid_seconds"});
}

JsonTask recall_access_key(const Call& call) {
  CO_TRY(const json body, parse_new_key(call.request));
  CO_TRY(auto wanted, new_access_key(call, body));
  CO_TRY(const auto key, co_await find_same_key(call, std::move(wanted)));
  CO_TRY(const object::UserPtr user, co_await user_member(call, body));
  CO_TRY(const bool restricted, flag_member(body, "restricted"));
  CO_TRY(const std::string policy, text_member(body, "policy", access::kMaxPolicyBytes));
  // A body may give the name and the secret of a key that it has not created.
  if (key.user != user->name || key.restricted != restricted || key.policy != policy) co_return Errc::not_found;
  json answer = key_json(key);
  answer["secret_key"] = key.secret_key;
  answer["warnings"] = json::array();
  if (!policy.empty()) {
    CO_TRY(answer["warnings"], co_await object::policy_warnings(call.api.objects, policy, "", call.within()));
  }
  co_return answer;
}

JsonTask list_access_keys(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request, {"user"}));
  CO_TRY(auto keys, co_await call.api.objects.list_access_keys(call.within()));
  co_return co_await page_of_keys(call, std::move(page), std::move(keys), call.api.wall_clock.unix_ns());
}

JsonTask create_access_key(const Call& call) {
  CO_TRY(const json body, parse_new_key(call.request));
  CO_TRY(auto key, new_access_key(call, body));
  CO_TRY(key.restricted, flag_member(body, "restricted"));
  if (!has_member(body, "user"))
    co_return Error(Errc::invalid_argument, "name the key's user (--user); a key of the user admin can do everything");
  CO_TRY(const object::UserPtr user, co_await user_member(call, body));
  key.user = user->name;
  key.user_id = user->id;
  co_return co_await store_access_key(call, body, std::move(key));
}

JsonTask delete_access_key(const Call& call) {
  CO_TRY(naming("access key", call.name, co_await call.api.objects.remove_access_key(call.name, call.within())));
  co_return json{{"deleted", call.name}};
}

}  // namespace

// S3 clients put the access key between slashes in the Authorization header, so it holds none of its separators.
Result<void> check_access_key(std::string_view key) {
  if (key.size() < 3 || key.size() > 128 || !is_alphanumeric_or(key, "-_.@+")) {
    return Error(Errc::invalid_argument,
                 "an access key must consist of 3 to 128 letters, digits, '-', '_', '.', '@' and '+'");
  }
  return {};
}

Result<object::ObjectStore::AccessKey> new_access_key(const Call& call, const json& body) {
  TRY(const std::string access_key, text_member(body, "access_key", 128));
  TRY(const std::string secret_key, text_member(body, "secret_key", 128));
  TRY(const std::string note, text_member(body, "note", kMaxNoteBytes));
  object::ObjectStore::AccessKey key{.access_key = access_key.empty() ? random_access_key(call.secrets) : access_key,
                                     .secret_key = secret_key.empty() ? random_secret_key(call.secrets) : secret_key,
                                     .created_unix_ns = call.api.wall_clock.unix_ns(),
                                     .note = note};
  TRY(check_access_key(key.access_key));
  TRY(check_secret_key(key.secret_key));
  if (!has_member(body, "valid_seconds")) return key;
  TRY(const uint64_t valid_seconds, number_member(body, "valid_seconds", 0));
  if (valid_seconds == 0 || valid_seconds > kMaxAccessKeySeconds)
    return Error(Errc::invalid_argument, "an access key that expires can be valid for 1 second to 3650 days");
  key.expires_unix_ns = key.created_unix_ns + seconds(static_cast<int64_t>(valid_seconds)).ns;
  return key;
}

Task<Result<object::ObjectStore::AccessKey>> find_same_key(const Call& call, object::ObjectStore::AccessKey key) {
  CO_TRY(auto stored, co_await call.api.objects.get_access_key(key.access_key, call.within()));
  const auto lifetime = [](const auto& one) {
    return one.expires_unix_ns == 0 ? 0 : one.expires_unix_ns - one.created_unix_ns;
  };
  if (lifetime(stored) != lifetime(key)) co_return Errc::not_found;
  if (!equal_secret(stored.secret_key, key.secret_key)) co_return Errc::not_found;
  co_return stored;
}

JsonTask store_access_key(const Call& call, const json& body, object::ObjectStore::AccessKey key) {
  std::vector<std::string> warnings;
  if (body.contains("policy")) {
    CO_TRY(key.policy, policy_of(body, access::Policy::Kind::identity));
    CO_TRY(warnings, co_await object::policy_warnings(call.api.objects, key.policy, "", call.within()));
  }
  CO_TRY(naming("access key", key.access_key, co_await call.api.objects.put_access_key(key, call.within())));
  json answer = key_json(key);
  answer["secret_key"] = key.secret_key;
  answer["warnings"] = warnings;
  co_return answer;
}

JsonTask page_of_keys(const Call& call, Page page, std::vector<object::ObjectStore::AccessKey> keys,
                      int64_t now_unix_ns) {
  CO_TRY(const auto uses, co_await identity::read_key_uses(call.api.client, call.client_context()));
  page.order(keys, &object::ObjectStore::AccessKey::access_key);
  for (const auto& key : keys) {
    if (!page.passes("user", key.user) || !page.take(key.access_key)) continue;
    json& item = page.add(key_json(key));
    const auto used = uses.find(key.access_key);
    item["last_used_unix_ns"] = used == uses.end() ? json() : json(used->second);
    item["expired"] = key.has_expired(now_unix_ns);
  }
  co_return page.answer("keys");
}

std::vector<Route> access_key_routes() {
  return {
      {"GET", "/v1/keys", kViewers, &list_access_keys, Input::page},
      {"POST",
       "/v1/keys",
       kAdministrators,
       {&create_access_key, 201},
       Input::body,
       Trait::none,
       Handler(&recall_access_key, 201)},
      {"DELETE", "/v1/keys/{}", kAdministrators, &delete_access_key},
  };
}

}  // namespace cairn::admin
