// The Amazon Resource Names by which policies refer to buckets, objects, users and roles. Results are parts of the
// argument, and empty if it names no such thing.
#pragma once

#include <string_view>
#include <vector>

namespace cairn::access {

// The six fields of "arn:partition:service:region:account:resource".
std::vector<std::string_view> arn_fields(std::string_view arn);
// Of arn:aws:iam:::user/NAME, arn:aws:iam::NAME:root, or just NAME.
std::string_view user_in_principal(std::string_view principal);
// Of arn:aws:iam:::role/NAME.
std::string_view user_in_role(std::string_view arn);
// "BUCKET" or "BUCKET/KEY", of arn:aws:s3:::BUCKET[/KEY]; or "*".
std::string_view s3_path_in(std::string_view resource);

}  // namespace cairn::access
