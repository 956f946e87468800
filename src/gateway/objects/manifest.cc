#include "gateway/objects/manifest.h"

#include <fmt/format.h>

#include "access/strict_json.h"
#include "base/base64.h"
#include "base/decimal.h"
#include "base/digest.h"

namespace cairn::objects {
namespace {

using nlohmann::json;

std::string member_text(const json& item, const char* name) {
  const auto found = item.find(name);
  return found != item.end() && found->is_string() ? found->get<std::string>() : std::string();
}

std::optional<Segment> decode_segment(const json& item) {
  if (!item.is_object()) return std::nullopt;
  if (item.contains("data")) {
    std::optional<std::string> data = from_base64(member_text(item, "data"));
    if (!data) return std::nullopt;
    return Segment{.size = data->size(), .data = *std::move(data)};
  }
  auto path = split_object_path(member_text(item, "name"));
  if (!path || !item.value("bytes", json()).is_number_unsigned()) return std::nullopt;
  Segment segment{.container = std::move(path->first),
                  .key = std::move(path->second),
                  .etag = member_text(item, "hash"),
                  .size = item["bytes"].get<uint64_t>(),
                  .is_manifest = item.contains("sub_slo"),
                  .content_type = member_text(item, "content_type"),
                  .last_modified = member_text(item, "last_modified")};
  if (!item.contains("range")) return segment;
  const std::string range = member_text(item, "range");
  const auto first = parse_decimal(range.substr(0, range.find('-')));
  const auto last = parse_decimal(range.substr(range.find('-') + 1));
  if (!first || !last || *first > *last || *last >= segment.size) return std::nullopt;
  segment.range = {*first, *last - *first + 1};
  return segment;
}

}  // namespace

std::string Segment::range_text() const {
  return fmt::format("{}-{}", bytes().offset, bytes().offset + bytes().length - 1);
}

std::optional<std::pair<std::string, std::string>> split_object_path(std::string_view path) {
  if (path.starts_with('/')) path.remove_prefix(1);
  const size_t slash = path.find('/');
  if (slash == std::string_view::npos || slash == 0 || slash + 1 == path.size()) return std::nullopt;
  return std::pair(std::string(path.substr(0, slash)), std::string(path.substr(slash + 1)));
}

std::string encode_manifest(const std::vector<Segment>& segments) {
  json list = json::array();
  for (const Segment& segment : segments) {
    if (segment.container.empty()) {
      list.push_back({{"data", to_base64(segment.data)}});
      continue;
    }
    json item = {{"name", segment.path()},
                 {"bytes", segment.size},
                 {"hash", segment.etag},
                 {"content_type", segment.content_type},
                 {"last_modified", segment.last_modified}};
    if (segment.range) item["range"] = segment.range_text();
    if (segment.is_manifest) item["sub_slo"] = true;
    list.push_back(std::move(item));
  }
  return list.dump(-1, ' ', false, json::error_handler_t::replace);
}

Result<std::vector<Segment>> decode_manifest(std::string_view text) {
  const Error malformed(Errc::corrupt, "a stored manifest is malformed");
  const Result<json> list = access::parse_strict_json(text, 2);
  if (!list || !list->is_array()) return malformed;
  std::vector<Segment> segments;
  for (const json& item : *list) {
    std::optional<Segment> segment = decode_segment(item);
    if (!segment) return malformed;
    segments.push_back(*std::move(segment));
  }
  return segments;
}

std::string md5_hex(std::string_view bytes) {
  Digest md5(DigestKind::md5);
  md5.update(bytes);
  return hex_of(md5.finish());
}

std::string etag_of_segments(const std::vector<Segment>& segments) {
  std::string text;
  for (const Segment& segment : segments) {
    text += segment.container.empty() ? md5_hex(segment.data) : segment.etag;
    if (segment.range) text += fmt::format(":{};", segment.range_text());
  }
  return md5_hex(text);
}

}  // namespace cairn::objects
