// Access keys of S3 clients. A secret leaves the node once, in the answer to its creation.
#pragma once

#include <nlohmann/json.hpp>
#include <string_view>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routing/route.h"
#include "object/object_store.h"

namespace cairn::admin {

// The stored key, if it has this name and secret. Errors: not_found.
Task<Result<object::ObjectStore::AccessKey>> find_same_key(const Call& call, object::ObjectStore::AccessKey key);
Result<void> check_access_key(std::string_view key);
// The administrator's, from the members "access_key", "secret_key", "note" and "valid_seconds". Not yet stored.
Result<object::ObjectStore::AccessKey> new_access_key(const Call& call, const nlohmann::json& body);
// With the body's "policy". Returns the response, which has the secret.
JsonTask store_access_key(const Call& call, const nlohmann::json& body, object::ObjectStore::AccessKey key);
// The response for a list of keys, with their last uses.
JsonTask page_of_keys(const Call& call, Page page, std::vector<object::ObjectStore::AccessKey> keys,
                      int64_t now_unix_ns);

}  // namespace cairn::admin
