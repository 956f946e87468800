#include "admin/auth/scope.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "block/edit_steps.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxScopeBytes = 32;

enum class NameKind : uint8_t { plain, volume };

struct ScopedMember {
  std::string_view path;  // a prefix of the request's
  const char* member;     // null: the path's argument
  NameKind kind;
};

// Every place where a route for provisioners names a resource.
constexpr std::array<ScopedMember, 13> kScopedMembers = {{
    {"/v1/volumes/", nullptr, NameKind::volume},
    {"/v1/volumes", "name", NameKind::plain},
    {"/v1/volumes", "source", NameKind::volume},
    {"/v1/volumes", "clone_of", NameKind::volume},
    {"/v1/volumes", "target", NameKind::plain},
    {"/v1/snapshots/", nullptr, NameKind::volume},
    {"/v1/snapshots", "volumes", NameKind::volume},
    {"/v1/targets/", nullptr, NameKind::plain},
    {"/v1/targets", "name", NameKind::plain},
    {"/v1/targets", "volume", NameKind::volume},
    {"/v1/file-systems/", nullptr, NameKind::plain},
    {"/v1/file-systems/", "source", NameKind::plain},
    {"/v1/file-systems", "name", NameKind::plain},
}};

Error out_of_scope(const Principal& principal, std::string_view name) {
  return {Errc::permission_denied,
          fmt::format("'{}' is outside the scope of token '{}', which may use only names that begin with '{}'", name,
                      principal.name, principal.scope)};
}

Result<void> check_scoped_name(const Principal& principal, std::string_view name, NameKind kind,
                               const block::Catalog& catalog) {
  if (kind == NameKind::volume) return check_volume_scope(principal, name, catalog);
  if (name.starts_with(principal.scope)) return {};
  return out_of_scope(principal, name);
}

// The handler refuses values of other types.
Result<void> check_scoped_value(const Principal& principal, const nlohmann::json& value, NameKind kind,
                                const block::Catalog& catalog) {
  // Iterating over a string yields that string.
  for (const nlohmann::json& name : value) {
    if (name.is_string() && !name.get_ref<const std::string&>().empty())
      TRY(check_scoped_name(principal, name.get_ref<const std::string&>(), kind, catalog));
  }
  return {};
}

}  // namespace

Result<void> check_scope_prefix(std::string_view prefix) {
  const auto is_alphanumeric = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  const auto fits = [&](char c) { return is_alphanumeric(c) || c == '-' || c == '.'; };
  if (!prefix.empty() && prefix.size() <= kMaxScopeBytes && is_alphanumeric(prefix.front()) &&
      std::ranges::all_of(prefix, fits)) {
    return {};
  }
  return Error(
      Errc::invalid_argument,
      fmt::format("a scope is the beginning of names, such as 'k8s-': 1 to {} of a-z, 0-9, '-' and '.', with a "
                  "letter or a digit first",
                  kMaxScopeBytes));
}

Result<void> check_volume_scope(const Principal& principal, std::string_view volume, const block::Catalog& catalog) {
  const std::string_view given = volume.substr(0, volume.find('@'));
  const Result<block::VolumeRecord> found = block::find_volume(catalog, given);
  // An unknown id gets 404, so that a deletion can be repeated.
  if (!found && given.starts_with(block::kVolumeIdPrefix)) return {};
  if ((found ? std::string_view(found->name) : given).starts_with(principal.scope)) return {};
  return out_of_scope(principal, given);
}

Result<void> check_scope(const Request& request, std::string_view argument, const block::Catalog& catalog) {
  const Principal& principal = *request.principal;
  nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  if (!body.is_object()) body = nlohmann::json::object();
  // There "name" is that of a snapshot.
  if (request.path.starts_with("/v1/file-systems/")) body.erase("name");
  for (const auto& [path, member, kind] : kScopedMembers) {
    if (!request.path.starts_with(path)) continue;
    if (member == nullptr) {
      TRY(check_scoped_name(principal, argument, kind, catalog));
    } else if (const auto value = body.find(member); value != body.end()) {
      TRY(check_scoped_value(principal, *value, kind, catalog));
    }
  }
  if (request.method == "POST" && request.path == "/v1/volumes" && !body.contains("target") &&
      !std::string_view("default").starts_with(principal.scope)) {
    return Error(
        Errc::permission_denied,
        fmt::format(
            R"(the target 'default' is outside the scope of token '{}': name another, or none (--no-target, or "target": null))",
            principal.name));
  }
  return {};
}

}  // namespace cairn::admin
