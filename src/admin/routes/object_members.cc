#include "admin/routes/object_members.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>

#include "admin/requests/input.h"

namespace cairn::admin {

nlohmann::json usage_json(const object::Usage& usage) {
  return {{"objects", usage.objects},
          {"bytes", usage.bytes},
          {"versions", usage.versions},
          {"version_bytes", usage.version_bytes}};
}

nlohmann::json uploads_json(const object::Usage& usage) {
  return {{"count", usage.uploads}, {"bytes", usage.upload_bytes}};
}

nlohmann::json quota_json(const object::Quota& quota) {
  const auto limit = [](std::optional<uint64_t> value) { return value ? nlohmann::json(*value) : nlohmann::json(); };
  return {{"bytes", limit(quota.bytes)}, {"objects", limit(quota.objects)}};
}

Result<QuotaChange> QuotaChange::parse(const Request& request) {
  TRY(const nlohmann::json body, parse_body(request, {"bytes", "objects"}));
  if (body.empty()) return Error(Errc::invalid_argument, "give 'bytes', 'objects' or both; 0 removes a limit");
  TRY(const uint64_t bytes, size_member(body, "bytes", 0));
  TRY(const uint64_t objects, number_member(body, "objects", 0));
  // Usage is signed.
  if (std::max(bytes, objects) > uint64_t{std::numeric_limits<int64_t>::max()}) {
    return Error(Errc::invalid_argument, "a quota must be less than 2^63; 0 removes a limit");
  }
  QuotaChange change;
  if (body.contains("bytes")) change.named.bytes = bytes;
  if (body.contains("objects")) change.named.objects = objects;
  return change;
}

void QuotaChange::apply_to(object::Quota& quota) const {
  if (named.bytes) quota.bytes = *named.bytes == 0 ? std::nullopt : named.bytes;
  if (named.objects) quota.objects = *named.objects == 0 ? std::nullopt : named.objects;
}

Result<std::string> policy_of(const nlohmann::json& body, access::Policy::Kind kind) {
  TRY(std::string text, text_member(body, "policy", access::kMaxPolicyBytes));
  if (text.empty()) return Error(Errc::invalid_argument, "the policy is empty; give a JSON document as 'policy'");
  auto parsed = access::Policy::parse(text, kind);
  if (!parsed) return std::move(parsed).error().with_context("the policy is invalid");
  return text;
}

Result<void> check_replaced_policy(const nlohmann::json& body, std::string_view stored) {
  TRY(const std::string expected, text_member(body, "replaces", kMaxBodyBytes));
  if (!has_member(body, "replaces") || expected == stored) return {};
  return Error(Errc::condition_failed, "somebody else has changed the policy meanwhile; read it again");
}

Error naming(std::string_view kind, std::string_view name, const Error& error) {
  if (error.code() == Errc::not_found) return {error.code(), error.reason(), fmt::format("no {} '{}'", kind, name)};
  if (error.code() == Errc::already_exists)
    return {error.code(), error.reason(), fmt::format("{} '{}' already exists", kind, name)};
  return error;
}

}  // namespace cairn::admin
