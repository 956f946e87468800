#include "access/arn.h"

namespace cairn::access {

std::vector<std::string_view> arn_fields(std::string_view arn) {
  std::vector<std::string_view> fields;
  for (size_t colon = 0; fields.size() < 5 && (colon = arn.find(':')) != std::string_view::npos;) {
    fields.push_back(arn.substr(0, colon));
    arn.remove_prefix(colon + 1);
  }
  fields.push_back(arn);
  if (fields.size() != 6 || fields[0] != "arn" || arn.empty()) fields.clear();
  return fields;
}

std::string_view user_in_principal(std::string_view principal) {
  std::string_view user = principal;
  if (const auto fields = arn_fields(principal); !fields.empty() && fields[2] == "iam") {
    // A user of some tenant or account is not the user of that name here.
    const bool is_own_user = fields[4].empty() && fields[5].starts_with("user/");
    user = fields[5] == "root" ? fields[4] : is_own_user ? fields[5].substr(5) : "";
  }
  return user.find_first_of(":/*?") == std::string_view::npos ? user : "";
}

std::string_view user_in_role(std::string_view arn) {
  const auto fields = arn_fields(arn);
  return !fields.empty() && fields[2] == "iam" && fields[5].starts_with("role/") ? fields[5].substr(5) : "";
}

std::string_view s3_path_in(std::string_view resource) {
  if (resource == "*") return resource;
  const auto fields = arn_fields(resource);
  return !fields.empty() && fields[2] == "s3" ? fields[5] : "";
}

}  // namespace cairn::access
