#include "gateway/swift/auth/keystone.h"

#include <fmt/format.h>

#include <algorithm>

#include "access/strict_json.h"
#include "base/audit_log.h"
#include "base/iso8601.h"
#include "base/log.h"

namespace cairn::swift {
namespace {

constexpr size_t kMaxCachedTokens = 10'000;
constexpr size_t kMaxTokenBytes = 4096;

std::string text_at(const nlohmann::json& document, const char* pointer) {
  const nlohmann::json::json_pointer path(pointer);
  return document.contains(path) && document[path].is_string() ? document[path].get<std::string>() : std::string();
}

std::string tokens_url(std::string_view base) {
  while (base.ends_with('/')) base.remove_suffix(1);
  return fmt::format("{}{}/auth/tokens?nocatalog", base, base.ends_with("/v3") ? "" : "/v3");
}

}  // namespace

std::optional<KeystoneIdentity> parse_keystone_token(std::string_view body) {
  const auto document = access::parse_strict_json(body, 12);
  if (!document || !document->is_object() || !document->value("token", nlohmann::json()).is_object())
    return std::nullopt;
  const nlohmann::json& token = (*document)["token"];
  KeystoneIdentity identity{text_at(token, "/user/id"), text_at(token, "/project/id"), text_at(token, "/project/name")};
  for (const nlohmann::json& role : token.value("roles", nlohmann::json::array()))
    identity.roles.push_back(http::to_lower(text_at(role, "/name")));
  identity.expires_unix_ns = parse_iso8601(text_at(token, "/expires_at")).value_or(0);
  // No project may become the built-in administrator.
  const bool valid =
      object::check_directory_name("a project", identity.project_id) && identity.project_id != access::kAdministrator;
  return valid && !identity.user_id.empty() ? std::optional(std::move(identity)) : std::nullopt;
}

Task<Outcome<KeystoneIdentity>> Keystone::validate(Call& call, std::string_view token) {
  const std::string& url = call.environment.settings.keystone_url;
  if (caller_ == nullptr || url.empty() || token.size() > kMaxTokenBytes) co_return Failure{401};
  const Sha256 name = sha256(token);
  auto cached = cache_.find(name);
  if (cached == cache_.end() || cached->second.until <= call.environment.loop.now()) {
    const Time until = call.environment.loop.now() + kCacheTime;
    const auto response = co_await caller_->call(
        {tokens_url(url), {fmt::format("X-Auth-Token: {}", token), fmt::format("X-Subject-Token: {}", token)}});
    const int status = response ? response->status : 0;
    // Any client can cause a status below 500.
    failed_at_ = status == 0 || status >= 500 ? std::optional(call.environment.loop.now()) : std::nullopt;
    if (status != 200 && status != 401 && status != 403 && status != 404) {
      LOG(warn, "swift: Keystone at {} can't validate tokens: {}", url,
          response ? fmt::format("status {}", status) : response.error().message());
      co_return Failure{503, "Keystone can't validate the token now."};
    }
    if (cache_.size() >= kMaxCachedTokens) cache_.clear();
    cached =
        cache_
            .insert_or_assign(name, Cached{status == 200 ? parse_keystone_token(response->body) : std::nullopt, until})
            .first;
  }
  const std::optional<KeystoneIdentity>& identity = cached->second.identity;
  if (!identity || identity->expires_unix_ns <= call.now_unix_ns()) co_return Failure{401};
  co_return *identity;
}

Answer Keystone::sign_in(Call& call, std::string_view token) {
  CO_TRY(const KeystoneIdentity identity, co_await validate(call, token));
  const std::string& project = identity.project_id;
  const bool owns = std::ranges::any_of(call.environment.settings.keystone_owner_roles, [&](const std::string& role) {
    return std::ranges::count(identity.roles, http::to_lower(role)) > 0;
  });
  auto principal = co_await objects::principal_of_user(call.store(), project, std::nullopt, call.requester.context());
  if (principal.code() == Errc::unauthenticated) {
    principal = access::Principal{.user = project};
    if (owns) {
      const auto added = co_await call.store().directory().add_user(
          {.name = project, .display_name = identity.project_name.substr(0, 128)}, call.requester.context());
      if (!added && added.code() != Errc::already_exists) co_return call.failure(added.error());
      if (added)
        log::audit(fmt::format("swift: created user {} for the Keystone project {}", project, identity.project_name));
    }
  }
  if (!principal) co_return call.failure(principal.error());
  principal->restricted = !owns;
  principal->groups = {project + ":" + identity.user_id, project + ":*", "*:" + identity.user_id, "*:*"};
  principal->roles = identity.roles;
  call.requester.set_principal(*std::move(principal));
  co_return Outcome<void>();
}

}  // namespace cairn::swift
