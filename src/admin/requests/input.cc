#include "admin/requests/input.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/typed_text.h"
#include "base/units.h"
#include "gateway/s3/uri.h"

namespace cairn::admin {
namespace {

Result<uint64_t> typed_member(const nlohmann::json& body, const char* name, uint64_t missing,
                              Result<uint64_t> (*parse)(std::string_view)) {
  const auto found = body.find(name);
  if (found == body.end() || !found->is_string()) return number_member(body, name, missing);
  auto value = parse(found->get_ref<const std::string&>());
  if (!value) return std::move(value).error().with_context(fmt::format("'{}'", name));
  return value;
}

}  // namespace

Result<nlohmann::json> parse_body(const Request& request, std::initializer_list<std::string_view> known) {
  if (request.body.empty()) return nlohmann::json::object();
  if (request.body.size() > kMaxBodyBytes) {
    return Error(Errc::too_large, fmt::format("the body is larger than {} bytes", kMaxBodyBytes));
  }
  nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  // The parser takes a NUL for the end.
  if (!body.is_object() || request.body.contains('\0'))
    return Error(Errc::invalid_argument, "the body is not a JSON object");
  for (const auto& [name, value] : body.items()) {
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      return Error(Errc::invalid_argument,
                   fmt::format("unknown member '{}'; valid members: {}", name, fmt::join(known, ", ")));
    }
  }
  return body;
}

bool has_member(const nlohmann::json& body, const char* name) { return body.contains(name) && !body[name].is_null(); }

Result<std::string> text_member(const nlohmann::json& body, const char* name, size_t limit) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return std::string();
  if (!found->is_string()) return Error(Errc::invalid_argument, fmt::format("'{}' must be a string", name));
  auto text = found->get<std::string>();
  if (text.size() > limit) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is longer than {} bytes", name, limit));
  }
  return text;
}

Result<std::optional<std::string>> optional_text_member(const nlohmann::json& body, const char* name, size_t limit) {
  TRY(std::string text, text_member(body, name, limit));
  return has_member(body, name) ? std::optional(std::move(text)) : std::nullopt;
}

Result<std::vector<std::string>> name_list_member(const nlohmann::json& body, const char* name) {
  if (!has_member(body, name)) return std::vector<std::string>();
  const nlohmann::json& list = body[name];
  if (!list.is_array() || !std::ranges::all_of(list, [](const nlohmann::json& item) { return item.is_string(); }))
    return Error(Errc::invalid_argument, fmt::format("'{}' must be a list of names", name));
  return list.get<std::vector<std::string>>();
}

Result<uint64_t> number_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return missing;
  if (found->is_number_float()) {
    // From 2^53 on, the parser may have rounded it to another integer.
    const double number = found->get<double>();
    if (number >= 0 && number < 0x1p53 && number == std::floor(number)) return static_cast<uint64_t>(number);
    if (number >= 0x1p53) {
      return Error(
          Errc::invalid_argument,
          fmt::format("'{}' is too large; from 2^53 on, write an integer without a fraction or an exponent", name));
    }
  }
  if (!found->is_number_unsigned()) {
    return Error(Errc::invalid_argument, fmt::format("'{}' must be a non-negative integer", name));
  }
  return found->get<uint64_t>();
}

Result<uint64_t> size_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  return typed_member(body, name, missing, &parse_size);
}

Result<uint64_t> rate_member(const nlohmann::json& body, const char* name, uint64_t missing) {
  return typed_member(body, name, missing, &parse_rate);
}

Result<Duration> validity_member(const nlohmann::json& body, uint64_t missing_seconds) {
  constexpr uint64_t kMaxSeconds = uint64_t{3650} * 24 * 3600;
  TRY(const uint64_t count, number_member(body, "valid_seconds", missing_seconds));
  if (count > 0 && count <= kMaxSeconds) return seconds(static_cast<int64_t>(count));
  return Error(Errc::invalid_argument,
               fmt::format("'valid_seconds' must be from 1 to {}, which is 3650 days", kMaxSeconds));
}

Result<bool> flag_member(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  if (found == body.end() || found->is_null()) return false;
  if (!found->is_boolean()) return Error(Errc::invalid_argument, fmt::format("'{}' must be true or false", name));
  return found->get<bool>();
}

Result<std::optional<bool>> optional_flag_member(const nlohmann::json& body, const char* name) {
  TRY(const bool flag, flag_member(body, name));
  return has_member(body, name) ? std::optional(flag) : std::nullopt;
}

Result<void> revise_text(std::string& value, const nlohmann::json& body, const char* name, size_t limit) {
  if (!has_member(body, name)) return {};
  TRY(value, text_member(body, name, limit));
  return {};
}

Result<void> revise_flag(bool& value, const nlohmann::json& body, const char* name) {
  TRY(const auto flag, optional_flag_member(body, name));
  value = flag.value_or(value);
  return {};
}

Result<bool> flag_parameter(const Request& request, std::string_view name) {
  if (request.query.empty()) return false;
  // Python writes True and False.
  const std::string given = request.query.starts_with(name) ? lower_case(request.query.substr(name.size())) : "?";
  if (given == "=true" || given == "=1" || given.empty()) return true;
  if (given == "=false" || given == "=0") return false;
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=true", name));
}

bool is_alphanumeric_or(std::string_view text, std::string_view others) {
  return std::ranges::all_of(text, [others](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || others.contains(c);
  });
}

Error exists_with(std::string_view kind, std::string_view name, std::string_view difference) {
  return {Errc::already_exists, fmt::format("{} '{}' already exists, with {}", kind, name, difference)};
}

Result<std::string> text_parameter(const Request& request, std::string_view name) {
  const auto parameters = s3::parse_query(request.query);
  if (parameters && parameters->empty()) return std::string();
  if (parameters && parameters->size() == 1 && parameters->front().first == name) return parameters->front().second;
  return Error(Errc::invalid_argument, fmt::format("unknown query parameter; this path accepts only {}=...", name));
}

}  // namespace cairn::admin
