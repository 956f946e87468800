// Users as S3's documents show them.
#pragma once

#include <set>
#include <string>

#include "gateway/s3/call.h"
#include "gateway/s3/xml_response.h"

namespace cairn::s3 {

// `owner`: of an object's or an upload's attributes.
inline std::string owner_of(const object::Bucket& bucket, const std::string& owner) {
  return owner.empty() || bucket.config.ownership == access::Ownership::bucket_owner_enforced ? bucket.info.user
                                                                                              : owner;
}

// Of those who have one. It is only a label, so a user who can't be looked up has none.
inline Task<DisplayNames> display_names(Call& call, std::set<std::string> users) {
  DisplayNames names;
  for (const std::string& name : users) {
    if (name.empty() || name == access::kAdministrator) continue;
    const auto user = co_await call.store().directory().find_user(name, call.context());
    if (user && !(*user)->display_name.empty()) names.emplace(name, (*user)->display_name);
  }
  co_return names;
}

}  // namespace cairn::s3
