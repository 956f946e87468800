// Quotas, usage and policies as members of requests and responses, for the routes of buckets, users and keys.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "admin/message.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::admin {

// A bucket of the first release is counted on the first request for its usage, which goes on where the last one ended.
// A response waits this long for that, and otherwise has no usage.
inline constexpr Duration kUsageTimeout = seconds(10);
nlohmann::json usage_json(const object::Usage& usage);
nlohmann::json uploads_json(const object::Usage& usage);
nlohmann::json quota_json(const object::Quota& quota);
// The request's change of a quota. A limit that it doesn't name stays, and 0 or null removes one.
struct QuotaChange {
  object::Quota named;
  static Result<QuotaChange> parse(const Request& request);
  void apply_to(object::Quota& quota) const;
};
// The text of the member "policy", once it has been found valid.
Result<std::string> policy_of(const nlohmann::json& body, access::Policy::Kind kind);
// Errors: condition_failed, if the member "replaces" is given and is not the stored policy. Empty stands for none.
Result<void> check_replaced_policy(const nlohmann::json& body, std::string_view stored);
// The store's not_found and already_exists, in words that name the resource. Other errors stay as they are.
Error naming(std::string_view kind, std::string_view name, const Error& error);
template <typename T>
Result<T> naming(std::string_view kind, std::string_view name, Result<T> result) {
  if (!result) return naming(kind, name, result.error());
  return result;
}

}  // namespace cairn::admin
