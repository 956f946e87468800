#include "gateway/s3/auth/form_policy.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "access/strict_json.h"
#include "base/decimal.h"
#include "base/iso8601.h"
#include "gateway/http/headers.h"

namespace cairn::s3 {
namespace {

using nlohmann::json;

S3Error bad_form_policy(std::string_view why) {
  return {Code::InvalidPolicyDocument, "The form's policy is not valid: " + std::string(why) + "."};
}

bool needs_no_condition(std::string_view field) {
  return field == "awsaccesskeyid" || field == "signature" || field == "x-amz-signature" || field == "policy" ||
         field.starts_with("x-ignore-") || field.starts_with("x-amz-checksum-");
}

class FormConditions {
 public:
  explicit FormConditions(const FormFields& fields) : fields_(fields) {}

  S3Result<void> read(const json& condition) {
    if (condition.is_object() && !condition.empty()) {
      for (const auto& [name, value] : condition.items()) TRY(compare("eq", name, value));
      return {};
    }
    if (!condition.is_array() || condition.size() != 3 || !condition[0].is_string())
      return bad_form_policy("a condition is malformed");
    const std::string test = http::to_lower(condition[0].get<std::string>());
    if (test == "content-length-range") return limit(condition[1], condition[2]);
    const std::string name = condition[1].is_string() ? condition[1].get<std::string>() : "";
    if ((test != "eq" && test != "starts-with") || !name.starts_with('$'))
      return bad_form_policy("a condition is malformed");
    return compare(test, name.substr(1), condition[2]);
  }

  S3Result<SizeLimits> finish() const {
    if (!failed_.empty())
      return S3Error(Code::AccessDenied, "The form's field '" + failed_ + "' is not what its policy allows.");
    for (const auto& [name, value] : fields_) {
      if (covered_.contains(name) || needs_no_condition(name)) continue;
      return S3Error(Code::AccessDenied, "The form's policy has no condition for the field '" + name + "'.");
    }
    return limits_;
  }

 private:
  S3Result<void> compare(std::string_view test, std::string_view field, const json& expected) {
    if (!expected.is_string() && !expected.is_number_integer())
      return bad_form_policy("a condition's value is not a string");
    const std::string wanted = expected.is_string() ? expected.get<std::string>() : expected.dump();
    const std::string name = http::to_lower(field);
    covered_.insert(name);
    const auto found = fields_.find(name);
    const std::string_view value = found == fields_.end() ? std::string_view() : found->second;
    bool holds = test == "eq" ? value == wanted : value.starts_with(wanted);
    // Browsers act on the last type of a list.
    if (test != "eq" && name == "content-type") {
      for (const auto type : std::views::split(value, ','))
        holds = holds && http::trim(std::string_view(type)).starts_with(wanted);
    }
    if (!holds) failed_ = name;
    return {};
  }

  S3Result<void> limit(const json& least, const json& most) {
    const auto number = [](const json& value) {
      return parse_decimal(value.is_string() ? value.get<std::string>() : value.dump());
    };
    if (!number(least) || !number(most)) return bad_form_policy("content-length-range needs two whole numbers");
    limits_ = {.min = std::max(limits_.min, *number(least)), .max = std::min(limits_.max, *number(most))};
    return {};
  }

  const FormFields& fields_;
  std::set<std::string> covered_;
  std::string failed_;
  SizeLimits limits_;
};

}  // namespace

S3Result<SizeLimits> check_form_policy(std::string_view policy, const FormFields& fields, int64_t now_unix_ns) {
  const Result<json> document = access::parse_strict_json(policy, 3);
  if (!document) return bad_form_policy(document.error().message());
  if (!document->is_object() || document->size() != 2 || !document->value("expiration", json()).is_string() ||
      !document->value("conditions", json()).is_array()) {
    return bad_form_policy("it must have the members expiration and conditions, and no others");
  }
  const auto expires = parse_iso8601((*document)["expiration"].get<std::string>());
  if (!expires) return bad_form_policy("expiration is not a time such as 2030-01-01T00:00:00Z");
  FormConditions conditions(fields);
  for (const json& condition : (*document)["conditions"]) TRY(conditions.read(condition));
  if (*expires <= now_unix_ns) return S3Error(Code::AccessDenied, "The form's policy has expired.");
  return conditions.finish();
}

}  // namespace cairn::s3
