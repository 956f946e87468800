// The condition keys of an S3 request. access/condition.cc lists all that policies may use.
#include "base/iso8601.h"
#include "gateway/s3/call.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/list_parameters.h"
#include "gateway/s3/names.h"

namespace cairn::s3 {
namespace {

using Values = std::vector<std::string>;

Values if_present(std::optional<std::string_view> value) { return value ? Values{std::string(*value)} : Values(); }

// Repeated headers are one list.
Values joined_values(const http::Headers& headers, std::string_view key) {
  Values values;
  for (const auto& [name, value] : headers) {
    if (name != key) continue;
    if (values.empty()) {
      values.emplace_back(value);
    } else {
      values.front().append(",").append(value);
    }
  }
  return values;
}

Values tag_facts(const Call& call, std::string_view key) {
  const object::Tags tags = call.body_tags
                                ? *call.body_tags
                                : parse_tagging_header(call.headers().value("x-amz-tagging")).value_or(object::Tags());
  Values values;
  for (const auto& [name, value] : tags) {
    if (key == "requestobjecttagkeys") values.push_back(name);
    if (key == "requestobjecttag/" + name) values.push_back(value);
  }
  return values;
}

Values retention_facts(const Call& call, std::string_view key) {
  const object::Retention retention =
      call.body_retention ? *call.body_retention : retention_of_headers(call.headers()).value_or(object::Retention());
  if (retention.mode == object::LockMode::none) return {};
  if (key == "object-lock-mode") return {std::string(lock_mode_name(retention.mode))};
  if (key == "object-lock-retain-until-date") return {format_retain_until(retention)};
  constexpr int64_t kDayNs = seconds(86'400).ns;
  return {std::to_string((retention.until_unix_ns - call.now_unix_ns() + kDayNs - 1) / kDayNs)};
}

}  // namespace

std::vector<std::string> CallFacts::values(std::string_view key) const {
  if (!key.starts_with("s3:")) return RequestFacts::values(key);
  key.remove_prefix(3);
  const http::Headers& headers = call_.policy_headers != nullptr ? *call_.policy_headers : call_.headers();
  const Authorization& signed_by = call_.authorization;
  if (key == "x-amz-copy-source") {
    // Decoded, so that no other spelling gets around a condition.
    const auto source = parse_copy_source(headers.value(key));
    return source ? Values{source->bucket + "/" + source->key} : Values();
  }
  if (key == "x-amz-content-sha256") return {signed_by.payload_hash};
  if (key.starts_with("x-amz-") || key.starts_with("if-")) return joined_values(headers, key);
  if (key.starts_with("requestobjecttag")) return tag_facts(call_, key);
  if (key == "object-lock-legal-hold") return if_present(headers.get("x-amz-object-lock-legal-hold"));
  if (key.starts_with("object-lock-")) return retention_facts(call_, key);
  if (key == "signatureversion" || key == "authtype") {
    if (signed_by.access_key.empty()) return {};
    if (key == "signatureversion") return {signed_by.version_2 ? "AWS" : "AWS4-HMAC-SHA256"};
    return {call_.form_fields != nullptr ? "POST" : signed_by.presigned ? "REST-QUERY-STRING" : "REST-HEADER"};
  }
  if (key == "versionid" && call_.other_version) return {object::format_version(*call_.other_version)};
  if (key == "versionid")
    return has_parameter(call_.query, "versionId") ? Values{std::string(parameter(call_.query, "versionId"))}
                                                   : Values();
  // Telling that a key is missing is a listing of that key, whatever the query says.
  if (!call_.key.empty()) return key == "prefix" ? Values{call_.key} : Values();
  // To MinIO, a listing without a prefix does not have an empty one.
  const bool has_default = key == "prefix" && !(call_.bucket_state && call_.bucket_state->config.from_minio);
  if (has_default || has_parameter(call_.query, key)) return {std::string(parameter(call_.query, key))};
  return {};
}

}  // namespace cairn::s3
