#include "gateway/swift/listing.h"

#include <fmt/format.h>

#include <charconv>
#include <ranges>

#include "base/decimal.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "gateway/http/form_data.h"
#include "gateway/s3/xml_response.h"
#include "gateway/s3/xml_writer.h"
#include "gateway/swift/limits.h"

namespace cairn::swift {
namespace {

constexpr std::string_view kListingTypes[] = {"text/plain", "application/json", "application/xml", "text/xml"};

Outcome<std::string_view> listing_type(const Call& call, bool only_json) {
  const std::string format = http::to_lower(call.parameter("format"));
  const std::string_view accept = format.empty() ? call.headers().value("accept")
                                                 : kListingTypes[format == "json"  ? 1
                                                                 : format == "xml" ? 2
                                                                                   : 0];
  const auto type = best_type(
      accept, only_json ? std::span(kListingTypes).subspan(1, 1) : std::span<const std::string_view>(kListingTypes));
  if (!type) return Failure{406};
  return *type;
}

std::string render_json_listing(const std::vector<ListingEntry>& entries) {
  std::string out = "[";
  for (const ListingEntry& entry : entries) {
    fmt::format_to(std::back_inserter(out), R"({}{{"{}": "{}")", out.size() > 1 ? ", " : "",
                   entry.fields.empty() ? "subdir" : "name", json_escape(entry.name));
    for (const auto& field : entry.fields) {
      fmt::format_to(std::back_inserter(out), R"(, "{0}": {2}{1}{2})", field.name, json_escape(field.value),
                     field.is_text ? "\"" : "");
    }
    out += '}';
  }
  return out + "]";
}

std::string render_xml_listing(std::string_view kind, std::string_view name, const std::vector<ListingEntry>& entries) {
  const std::string_view item = kind == "account" ? "container" : "object";
  std::string out = fmt::format("{}<{} name=\"{}\">", s3::kXmlDeclaration, kind, s3::xml_text(name));
  const auto to = std::back_inserter(out);
  for (const ListingEntry& entry : entries) {
    if (entry.fields.empty()) {
      fmt::format_to(to, R"(<subdir name="{0}"><name>{0}</name></subdir>)", s3::xml_text(entry.name));
      continue;
    }
    fmt::format_to(to, "<{}><name>{}</name>", item, s3::xml_text(entry.name));
    for (const auto& field : entry.fields) {
      if (field.in_xml) fmt::format_to(to, "<{0}>{1}</{0}>", field.name, s3::xml_text(field.value));
    }
    fmt::format_to(to, "</{}>", item);
  }
  fmt::format_to(to, "</{}>", kind);
  return out;
}

}  // namespace

std::optional<std::string_view> best_type(std::string_view accept, std::span<const std::string_view> offered) {
  if (accept.empty()) return offered.front();
  std::optional<std::string_view> best;
  double best_quality = 0;
  for (const auto item : std::views::split(accept, ',')) {
    const std::string_view entry(item);
    const std::string range = http::to_lower(http::trim(entry.substr(0, entry.find(';'))));
    const std::string weight = http::header_parameter(entry, "q").value_or("1");
    double quality = 1;
    (void)std::from_chars(weight.data(), weight.data() + weight.size(), quality);
    // A type that is named beats a wildcard of the same weight.
    if (range.contains('*')) quality *= 0.999;
    for (const std::string_view type : offered) {
      const bool fits = range == type || range == "*/*" || range == "*" ||
                        (range.ends_with("/*") && type.starts_with(range.substr(0, range.size() - 1)));
      if (!fits || !(quality > best_quality)) continue;
      best = type;
      best_quality = quality;
    }
  }
  return best;
}

Outcome<ListingRequest> parse_listing(const Call& call, bool only_json) {
  for (const char* const name : {"prefix", "delimiter", "marker", "end_marker", "path", "limit", "format"}) {
    const std::string_view value = call.parameter(name);
    // Clients append a zero byte to a name to make a marker that includes it.
    if (!is_utf8(value) || (value.contains('\0') && !std::string_view(name).ends_with("marker")))
      return Failure{400, fmt::format("\"{}\" parameter not valid UTF-8", name)};
    if (value.size() > kMaxObjectName)
      return Failure{400, fmt::format("\"{}\" parameter longer than {} bytes", name, kMaxObjectName)};
  }
  ListingRequest request;
  TRY(request.type, listing_type(call, only_json));
  object::ListQuery& query = request.query;
  const std::string_view limit = call.parameter("limit");
  // Swift takes a limit that is no number for none, and its clients count on that.
  query.max_keys = parse_decimal(limit).value_or(kMaxListing);
  if (query.max_keys > kMaxListing) return Failure{412, fmt::format("Maximum limit is {}", kMaxListing)};
  query.prefix = call.parameter("prefix");
  query.delimiter = call.parameter("delimiter");
  request.by_path = call.has_parameter("path") && !call.container.empty();
  if (request.by_path) {
    query.prefix = call.parameter("path");
    while (query.prefix.ends_with('/')) query.prefix.pop_back();
    if (!call.parameter("path").empty()) query.prefix += '/';
    query.delimiter = "/";
  }
  query.reverse = is_true(call.parameter("reverse"));
  query.start_after = call.parameter(query.reverse ? "end_marker" : "marker");
  query.end_before = call.parameter(query.reverse ? "marker" : "end_marker");
  const std::string& marker = query.start_after;
  query.start_after_is_prefix =
      !query.reverse && !query.delimiter.empty() && marker.starts_with(query.prefix) &&
      marker.size() >= query.prefix.size() + query.delimiter.size() &&
      marker.find(query.delimiter, query.prefix.size()) == marker.size() - query.delimiter.size();
  return request;
}

Answer send_listing(Call& call, const ListingRequest& request, std::string_view kind, std::string_view name,
                    const std::vector<ListingEntry>& entries) {
  std::string body;
  if (call.request.method() == http::Method::head) {
    // No listing.
  } else if (request.type == "text/plain") {
    for (const ListingEntry& entry : entries) body.append(entry.name).append("\n");
  } else {
    body = request.type == "application/json" ? render_json_listing(entries) : render_xml_listing(kind, name, entries);
  }
  call.response.set_header("Accept-Ranges", "bytes");
  call.response.set_header("Vary", "Accept");
  const int status = body.empty() ? 204 : 200;
  co_return co_await send(call, status, std::move(body), fmt::format("{}; charset=utf-8", request.type));
}

}  // namespace cairn::swift
