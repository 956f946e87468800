#include "gateway/swift/bulk/report.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "gateway/s3/xml_writer.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/listing.h"

namespace cairn::swift {
namespace {

using Summary = nlohmann::ordered_json;

std::string text_of_member(const Summary& value) { return value.is_string() ? value.get<std::string>() : value.dump(); }

std::string render_xml_report(std::string_view root, const Summary& summary,
                              const std::vector<std::pair<std::string, std::string>>& errors) {
  std::string out = fmt::format("<{}>\n", root);
  for (const auto& [name, value] : summary.items()) {
    std::string tag = http::to_lower(name);
    std::ranges::replace(tag, ' ', '_');
    out += fmt::format("<{0}>{1}</{0}>\n", tag, s3::xml_text(text_of_member(value)));
  }
  out += "<errors>\n";
  for (const auto& [path, status] : errors)
    out += fmt::format("<object><name>{}</name><status>{}</status></object>\n", path, status);
  return out + fmt::format("</errors>\n</{}>\n", root);
}

}  // namespace

Outcome<BulkReport> BulkReport::make(const Call& call, bool deletes) {
  static constexpr std::string_view kTypes[] = {"text/plain", "application/json", "application/xml", "text/xml"};
  const auto type = best_type(call.headers().value("accept"), kTypes);
  if (!type) return Failure{406};
  BulkReport report;
  report.type_ = *type;
  report.deletes_ = deletes;
  return report;
}

void BulkReport::count(std::string_view path, const Outcome<void>& outcome) {
  if (outcome) {
    ++done_;
  } else if (deletes_ && outcome.error().status == 404) {
    ++not_found_;
  } else {
    errors_.emplace_back(s3::uri_encode(path, true), outcome.error().status_line());
    server_error_ = server_error_ || outcome.error().status >= 500;
  }
}

bool BulkReport::has_too_many_errors() const { return errors_.size() >= kMaxBulkFailures; }

Answer BulkReport::send(Call& call) const {
  const Failure status = failure_.value_or(Failure{server_error_ ? 502 : has_errors() ? 400 : deletes_ ? 200 : 201});
  Summary summary = deletes_ ? Summary{{"Number Deleted", done_}, {"Number Not Found", not_found_}}
                             : Summary{{"Number Files Created", done_}};
  summary["Response Body"] = status.message;
  summary["Response Status"] = status.status_line();
  std::string body;
  if (type_ == "application/json") {
    summary["Errors"] = Summary::array();
    for (const auto& [path, line] : errors_) summary["Errors"].push_back(Summary::array({path, line}));
    body = summary.dump(-1, ' ', false, Summary::error_handler_t::replace);
  } else if (type_ == "text/plain") {
    for (const auto& [name, value] : summary.items()) body += fmt::format("{}: {}\n", name, text_of_member(value));
    body += "Errors:\n";
    for (const auto& [path, line] : errors_) body += fmt::format("{}, {}\n", path, line);
  } else {
    body = render_xml_report(deletes_ ? "delete" : "extract", summary, errors_);
  }
  return swift::send(call, 200, std::move(body), type_);
}

}  // namespace cairn::swift
