// The members of a request's JSON body, and its query parameters.
#pragma once

#include <initializer_list>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/message.h"
#include "base/time.h"

namespace cairn::admin {

// Longer ones are refused before anybody looks at them. NQNs and IQNs have at most 223.
inline constexpr size_t kMaxNameBytes = 223;

// The body as a JSON object with members of this list only; an empty body is {}.
Result<nlohmann::json> parse_body(const Request& request, std::initializer_list<std::string_view> known);
// False also for null, which many serializers write for a member that is not set.
bool has_member(const nlohmann::json& body, const char* name);
// A text member: empty when missing; invalid_argument when it isn't a text or longer than `limit` bytes.
Result<std::string> text_member(const nlohmann::json& body, const char* name, size_t limit);
Result<std::optional<std::string>> optional_text_member(const nlohmann::json& body, const char* name, size_t limit);
// A list of texts; empty when missing.
Result<std::vector<std::string>> name_list_member(const nlohmann::json& body, const char* name);
// A whole number from 0, also in the form 1.0 or 1e6, or `missing`.
Result<uint64_t> number_member(const nlohmann::json& body, const char* name, uint64_t missing);
// The same, or a text such as "500MB".
Result<uint64_t> size_member(const nlohmann::json& body, const char* name, uint64_t missing);
// The same, or a text such as "200MB/s".
Result<uint64_t> rate_member(const nlohmann::json& body, const char* name, uint64_t missing);
// The member "valid_seconds" of a credential: from 1 second to 3650 days.
Result<Duration> validity_member(const nlohmann::json& body, uint64_t missing_seconds);
// false when missing.
Result<bool> flag_member(const nlohmann::json& body, const char* name);
Result<std::optional<bool>> optional_flag_member(const nlohmann::json& body, const char* name);
// These leave `value` as it is if the member is missing.
Result<void> revise_text(std::string& value, const nlohmann::json& body, const char* name, size_t limit);
Result<void> revise_flag(bool& value, const nlohmann::json& body, const char* name);

// "true"/"1" or absent for the one query parameter `name`; everything else is invalid_argument.
Result<bool> flag_parameter(const Request& request, std::string_view name);
// Whether `text` has only ASCII letters, digits and characters of `others`.
bool is_alphanumeric_or(std::string_view text, std::string_view others);

// For a create with "idempotent" that finds a resource other than it asks for. `difference`: "another size".
Error exists_with(std::string_view kind, std::string_view name, std::string_view difference);
// The one query parameter `name`, decoded, or "".
Result<std::string> text_parameter(const Request& request, std::string_view name);

}  // namespace cairn::admin
