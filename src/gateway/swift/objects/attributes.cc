#include "gateway/swift/objects/attributes.h"

#include <algorithm>
#include <utility>

#include "base/bounded_clock.h"
#include "base/decimal.h"
#include "base/utf8.h"
#include "gateway/swift/limits.h"
#include "gateway/swift/metadata.h"

namespace cairn::swift {
namespace {

constexpr const char* kStoredHeaders[] = {
    "cache-control", "content-disposition", "content-encoding", "content-language", "expires", "x-robots-tag"};
constexpr int64_t kLatestDeletionUnixSeconds = 9'999'999'999;

constexpr std::pair<std::string_view, std::string_view> kTypesByExtension[] = {
    {"css", "text/css"},          {"csv", "text/csv"},          {"gif", "image/gif"},
    {"htm", "text/html"},         {"html", "text/html"},        {"ico", "image/vnd.microsoft.icon"},
    {"jpeg", "image/jpeg"},       {"jpg", "image/jpeg"},        {"js", "text/javascript"},
    {"json", "application/json"}, {"md", "text/markdown"},      {"mp3", "audio/mpeg"},
    {"mp4", "video/mp4"},         {"pdf", "application/pdf"},   {"png", "image/png"},
    {"svg", "image/svg+xml"},     {"tar", "application/x-tar"}, {"txt", "text/plain"},
    {"wasm", "application/wasm"}, {"wav", "audio/x-wav"},       {"webm", "video/webm"},
    {"webp", "image/webp"},       {"woff2", "font/woff2"},      {"xml", "application/xml"},
    {"zip", "application/zip"}};

Outcome<void> read_deletion_time(const Call& call, const http::Headers& headers, object::Attributes& attributes) {
  const auto after = headers.get("x-delete-after");
  const auto text = after ? after : headers.get("x-delete-at");
  if (!text) return {};
  const std::string name = after ? "X-Delete-After" : "X-Delete-At";
  std::optional<int64_t> number = parse_decimal<int64_t>(*text);
  // Digits that overflow are a time in the far future.
  if (!number && !text->empty() && text->find_first_not_of("0123456789") == std::string_view::npos)
    number = kLatestDeletionUnixSeconds;
  if (!number) return Failure{400, "Non-integer " + name};
  const int64_t now_s = latest_unix_ns(call.environment.wall_clock) / 1'000'000'000;
  const int64_t bounded = std::clamp<int64_t>(*number, -1, kLatestDeletionUnixSeconds);
  attributes.delete_at_unix_s = std::min(after ? now_s + bounded : bounded, kLatestDeletionUnixSeconds);
  if (attributes.delete_at_unix_s <= now_s) return Failure{400, name + " in past"};
  return {};
}

}  // namespace

Outcome<void> read_attributes(const Call& call, const http::Headers& headers, object::Attributes& attributes) {
  constexpr std::string_view kPrefix = "x-object-meta-";
  TRY(const HeaderMap changes, metadata_changes(headers, "object"));
  HeaderMap all;
  for (const auto& [name, value] : std::exchange(attributes.user_metadata, {}))
    all[std::string(kPrefix) + name] = value;
  TRY(apply_changes(all, changes));
  for (const auto& [name, value] : all) attributes.user_metadata[name.substr(kPrefix.size())] = value;
  for (const char* const name : kStoredHeaders) {
    if (const std::string_view value = headers.value(name); !value.empty()) attributes.headers[name] = value;
  }
  if (const std::string_view type = headers.value("content-type");
      !type.empty() && !is_true(headers.value("x-detect-content-type"))) {
    if (!is_utf8(type)) return Failure{400, "Invalid Content-Type"};
    attributes.content_type = type;
  }
  if (const auto manifest = headers.get("x-object-manifest")) {
    const std::string target = decoded_header(*manifest);
    const size_t slash = target.find('/');
    if (slash == 0 || slash == std::string::npos || manifest->contains('?') || manifest->contains('&') ||
        target.size() - slash > kMaxObjectName) {
      return Failure{400, "X-Object-Manifest must be in the format container/prefix"};
    }
    if (attributes.link.kind != object::Link::Kind::none &&
        attributes.link.kind != object::Link::Kind::dynamic_segments) {
      return Failure{400, "A symlink or a static large object can't have an X-Object-Manifest."};
    }
    attributes.link = {.kind = object::Link::Kind::dynamic_segments, .target = target};
  }
  return read_deletion_time(call, headers, attributes);
}

std::string guess_content_type(std::string_view name) {
  const size_t dot = name.rfind('.');
  const std::string extension = dot == std::string_view::npos ? "" : http::to_lower(name.substr(dot + 1));
  for (const auto& [known, type] : kTypesByExtension) {
    if (known == extension) return std::string(type);
  }
  return "application/octet-stream";
}

std::string decoded_header(std::string_view value) { return s3::uri_decode(value, false).value_or(std::string(value)); }

}  // namespace cairn::swift
