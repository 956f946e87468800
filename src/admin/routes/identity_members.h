// Groups and named policies as members of requests and responses.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "admin/routing/route.h"
#include "identity/catalog.h"
#include "object/directory.h"

namespace cairn::admin {

Task<Result<identity::CatalogPtr>> read_identity_catalog(const Call& call);

// Errors: not_found, in words that name the user.
Task<Result<object::UserPtr>> find_named_user(const Call& call, std::string name);
// Errors: invalid_argument, if an identity provider decides who its members are.
Result<void> check_has_local_members(const identity::Group& group);
// The name of the provider that has made this outside id, or null.
nlohmann::json provider_json(std::string_view outside_id, const identity::Catalog& catalog);
// The members "groups" and "policies". Errors: invalid_argument, not_found.
Result<identity::Ids> group_ids_member(const nlohmann::json& body, const identity::Catalog& catalog);
Result<identity::Ids> policy_ids_member(const nlohmann::json& body, const identity::Catalog& catalog);
// The member "role", or `missing`.
Result<identity::AdminRole> group_role_member(const nlohmann::json& body, identity::AdminRole missing);
std::string_view group_role_name(identity::AdminRole role);

// Whom a body names, by exactly one of the members "user" and "group".
struct UserOrGroup {
  std::string name;
  bool is_group;

  static Result<UserOrGroup> parse(const nlohmann::json& body);
};

// A user's "groups", "policies", "role" and "provider".
nlohmann::json memberships_json(const object::User& user, const identity::Catalog& catalog);
// Without those of removed providers.
nlohmann::json trusts_json(const object::User& user, const identity::Catalog& catalog);
// The names of the users that have `id` in this list.
Task<Result<std::vector<std::string>>> users_with(const Call& call, identity::Ids object::User::* list,
                                                  identity::Id id);
// A disabled provider gets new keys, so that enabling it again does not bring its sessions back. None: as it is.
void set_provider_disabled(const Call& call, identity::Provider& provider, std::optional<bool> disabled);
// Of the provider that the request's path names.
JsonTask remove_named_provider(const Call& call, identity::ProviderKind kind);

}  // namespace cairn::admin
