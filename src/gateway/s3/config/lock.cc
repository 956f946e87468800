#include <fmt/format.h>

#include "base/decimal.h"
#include "base/iso8601.h"
#include "gateway/http/date.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/xml_request.h"
#include "gateway/s3/xml_writer.h"

namespace cairn::s3 {
namespace {

using object::LockMode;

std::optional<LockMode> lock_mode_by_name(std::string_view name) {
  if (name == "GOVERNANCE") return LockMode::governance;
  return name == "COMPLIANCE" ? std::optional(LockMode::compliance) : std::nullopt;
}

}  // namespace

std::string_view lock_mode_name(LockMode mode) { return mode == LockMode::compliance ? "COMPLIANCE" : "GOVERNANCE"; }

// With all its digits, or a client that sends the date back would shorten the retention.
std::string format_retain_until(const object::Retention& retention) {
  std::string text = http::format_iso8601_ms(retention.until_unix_ns);
  if (const int64_t rest = retention.until_unix_ns % 1'000'000; rest != 0)
    text.insert(text.size() - 1, fmt::format("{:06}", rest));
  return text;
}

S3Error no_object_lock() { return {Code::InvalidRequest, "The bucket has no object lock configuration."}; }

S3Result<object::DefaultRetention> parse_lock_configuration(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "ObjectLockConfiguration"));
  TRY(root.allow({"ObjectLockEnabled", "Rule"}));
  if (root.word("ObjectLockEnabled") != "Enabled") return malformed_xml("<ObjectLockEnabled> must be Enabled");
  const XmlElement* const rule = root.find("Rule");
  if (rule == nullptr) return object::DefaultRetention{};
  TRY(rule->allow({"DefaultRetention"}));
  if (rule->children.empty()) return object::DefaultRetention{};
  const XmlElement& retention = rule->children.front();
  TRY(retention.allow({"Mode", "Days", "Years"}));
  const auto mode = lock_mode_by_name(retention.word("Mode").value_or(""));
  const auto days = retention.word("Days");
  const auto years = retention.word("Years");
  if (!mode || days.has_value() == years.has_value())
    return malformed_xml("<DefaultRetention> needs the mode GOVERNANCE or COMPLIANCE, and <Days> or <Years>");
  const uint32_t count = parse_decimal<uint32_t>(days ? *days : *years).value_or(0);
  if (count == 0 || count > (days ? 36'500 : 100)) return Code::InvalidRetentionPeriod;
  return object::DefaultRetention{.mode = *mode, .days = days ? count : 0, .years = days ? 0 : count};
}

std::string render_lock_configuration(const object::DefaultRetention& rule) {
  XmlWriter xml("ObjectLockConfiguration");
  xml.element("ObjectLockEnabled", "Enabled");
  if (rule.mode != LockMode::none) {
    xml.open("Rule");
    xml.open("DefaultRetention");
    xml.element("Mode", lock_mode_name(rule.mode));
    xml.element(rule.days > 0 ? "Days" : "Years", uint64_t{rule.days} + rule.years);
  }
  return std::move(xml).finish();
}

S3Result<object::Retention> parse_retention(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "Retention"));
  TRY(root.allow({"Mode", "RetainUntilDate"}));
  if (root.children.empty()) return object::Retention{};
  const auto mode = lock_mode_by_name(root.word("Mode").value_or(""));
  const auto until = parse_iso8601(root.word("RetainUntilDate").value_or(""));
  if (!mode || !until) return malformed_xml("<Retention> needs the mode GOVERNANCE or COMPLIANCE, and a date");
  return object::Retention{*mode, *until};
}

S3Result<object::Retention> retention_of_headers(const http::Headers& headers) {
  const std::string_view mode_name = headers.value("x-amz-object-lock-mode");
  const std::string_view date = headers.value("x-amz-object-lock-retain-until-date");
  if (mode_name.empty() && date.empty()) return object::Retention{};
  const auto mode = lock_mode_by_name(mode_name);
  const auto until = parse_iso8601(date);
  if (mode && until) return object::Retention{*mode, *until};
  return S3Error(Code::InvalidArgument,
                 "x-amz-object-lock-mode must be GOVERNANCE or COMPLIANCE, and needs a date in "
                 "x-amz-object-lock-retain-until-date.");
}

S3Result<void> check_in_future(const object::Retention& retention, int64_t now_unix_ns) {
  if (retention.mode == LockMode::none || retention.in_force(now_unix_ns)) return {};
  return S3Error(Code::InvalidArgument, "The date until which the version is retained must be in the future.");
}

std::string render_retention(const object::Retention& retention) {
  XmlWriter xml("Retention");
  xml.element("Mode", lock_mode_name(retention.mode));
  xml.element("RetainUntilDate", format_retain_until(retention));
  return std::move(xml).finish();
}

S3Result<bool> parse_legal_hold(std::string_view body) {
  TRY(const XmlElement root, parse_xml(body, "LegalHold"));
  TRY(root.allow({"Status"}));
  const auto status = root.word("Status");
  if (status != "ON" && status != "OFF") return malformed_xml("<Status> must be ON or OFF");
  return status == "ON";
}

std::string render_legal_hold(bool on) {
  XmlWriter xml("LegalHold");
  xml.element("Status", on ? "ON" : "OFF");
  return std::move(xml).finish();
}

}  // namespace cairn::s3
