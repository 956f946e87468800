#include "remote/http/responses.h"

#include <curl/curl.h>
#include <fmt/format.h>
#include <pugixml.hpp>

#include <algorithm>
#include <tuple>
#include <utility>
#include <vector>

#include "base/decimal.h"
#include "base/iso8601.h"
#include "base/typed_text.h"
#include "remote/http/text.h"
#include "system/uri.h"

namespace cairn::remote {
namespace {

Result<pugi::xml_node> load_root(pugi::xml_document& document, std::string_view body, const char* name) {
  // A key or tag may consist of spaces.
  constexpr unsigned kFlags = pugi::parse_default | pugi::parse_ws_pcdata_single;
  if (!document.load_buffer(body.begin(), body.size(), kFlags, pugi::encoding_utf8) || !document.child(name)) {
    return invalid_response(fmt::format("is not a complete <{}>", name));
  }
  return document.child(name);
}

std::string_view text_of(pugi::xml_node node, const char* child) { return node.child_value(child); }

Result<int64_t> date_of(pugi::xml_node node, const char* child) {
  const auto unix_ns = parse_iso8601(text_of(node, child));
  if (!unix_ns) return invalid_response(fmt::format("has an invalid <{}>", child));
  return *unix_ns / seconds(1).ns;
}

Result<int64_t> date_header(const HttpResponse& response, std::string_view name) {
  const int64_t unix_s = curl_getdate(response.header(name).c_str(), nullptr);
  if (unix_s < 0) return invalid_response(fmt::format("has no valid header '{}'", name));
  return unix_s;
}

Result<LockMode> mode_of(pugi::xml_node node) {
  const std::string mode = lower_case(text_of(node, "Mode"));
  if (mode == "compliance") return LockMode::compliance;
  if (mode == "governance") return LockMode::governance;
  return invalid_response("has an unknown retention mode");
}

struct KeyDecoder {
  bool is_encoded;  // some servers ignore encoding-type=url
  std::string_view root;
  std::string_view prefix;

  Result<std::string> decode(std::string_view text) const {
    auto key = is_encoded ? system::uri_decode(text, true) : std::string(text);
    if (!key) return invalid_response("has a key with an invalid encoding");
    return *std::move(key);
  }
  Result<std::string> relative(std::string_view text) const {
    TRY(std::string key, decode(text));
    if (!key.starts_with(root) || !key.erase(0, root.size()).starts_with(prefix)) {
      return invalid_response("lists a key outside the requested prefix");
    }
    return key;
  }
};

Result<ListEntry> parse_entry(pugi::xml_node node, bool versions, const KeyDecoder& keys) {
  ListEntry entry{.etag = node.child_value("ETag"),
                  .is_delete_marker = std::string_view(node.name()) == "DeleteMarker"};
  TRY(entry.key, keys.relative(text_of(node, "Key")));
  TRY(entry.modified_unix_s, date_of(node, "LastModified"));
  const auto size = parse_decimal(text_of(node, "Size"));
  if (!size && !entry.is_delete_marker) return invalid_response("has an invalid <Size>");
  entry.size = size.value_or(0);
  entry.is_archived = text_of(node, "StorageClass") == "GLACIER" || text_of(node, "StorageClass") == "DEEP_ARCHIVE";
  if (versions) {
    entry.version_id = text_of(node, "VersionId");
    if (entry.version_id.empty()) entry.version_id = "null";
    entry.is_latest = text_of(node, "IsLatest") == "true";
    if (!text_of(node, "CairnReceived").empty()) {
      TRY(entry.received_unix_s, date_of(node, "CairnReceived"));
    }
  }
  return entry;
}

// B2 lists all delete markers apart from the versions. A page in the order of the history may look the same.
bool may_be_grouped(pugi::xml_node result) {
  size_t runs = 0;
  std::string_view last;
  for (const pugi::xml_node node : result.children()) {
    if (!text_of(node, "CairnReceived").empty()) return false;
    const std::string_view name = node.name();
    if ((name == "Version" || name == "DeleteMarker") && std::exchange(last, name) != name) ++runs;
  }
  return runs == 2;
}

// Entries of one kind keep the server's order, and `unix_ns` merges the two kinds. `times` has that of each entry.
void insert_in_order(std::vector<ListEntry>& entries, std::vector<int64_t>& times, ListEntry entry, int64_t unix_ns) {
  auto position = std::ranges::upper_bound(entries, entry, [](const ListEntry& a, const ListEntry& b) {
    return std::tie(a.key, b.is_latest) < std::tie(b.key, a.is_latest);
  });
  auto time = times.begin() + (position - entries.begin());
  for (; position != entries.begin(); --position, --time) {
    const ListEntry& above = *(position - 1);
    if (above.key != entry.key || above.is_latest || above.is_delete_marker == entry.is_delete_marker ||
        *(time - 1) >= unix_ns)
      break;
  }
  times.insert(time, unix_ns);
  entries.insert(position, std::move(entry));
}

// The version's marker, a zero byte, and the key's marker. Empty if the page has no marker.
Result<std::string> version_cursor(pugi::xml_node result, const ListPage& page, const KeyDecoder& keys) {
  std::string marker(text_of(result, "NextKeyMarker"));
  if (marker.empty()) return marker;
  // Some servers encode the keys but not the marker.
  if (page.entries.empty() || marker != std::string(keys.root) + page.entries.back().key) {
    TRY(marker, keys.decode(marker));
  }
  return std::string(text_of(result, "NextVersionIdMarker")) + '\0' + marker;
}

}  // namespace

Error invalid_response(std::string_view problem) {
  return {Errc::protocol_error, fmt::format("the response {}; check that the URL names an S3 endpoint", problem)};
}

void parse_header_line(std::string_view line, HttpResponse& response) {
  if (line.starts_with("HTTP/")) {
    response.status = parse_decimal<int>(line.substr(line.find(' ') + 1, 3)).value_or(0);
    response.headers.clear();
  } else if (const size_t colon = line.find(':'); colon != std::string_view::npos) {
    response.headers[lower_case(line.substr(0, colon))] = trim_whitespace(line.substr(colon + 1));
  }
}

std::optional<ErrorDocument> parse_error_document(std::string_view body) {
  if (!body.contains("<Error")) return std::nullopt;
  pugi::xml_document document;
  const auto root = load_root(document, body, "Error");
  if (!root) return std::nullopt;
  return ErrorDocument{root->child_value("Code"), root->child_value("Message"), root->child_value("Region")};
}

Query listing_query(bool versions, const std::string& root, const ListOptions& options) {
  Query query{{"encoding-type", "url"}, {"max-keys", std::to_string(std::clamp(options.max_keys, 1U, 1000U))}};
  const auto add = [&](const char* name, const std::string& value) {
    if (!value.empty()) query.emplace_back(name, value);
  };
  query.emplace_back(versions ? "versions" : "list-type", versions ? "" : "2");
  add("prefix", root + options.prefix);
  add("delimiter", options.delimiter);
  if (options.cursor.empty()) {
    if (!options.start_after.empty()) add(versions ? "key-marker" : "start-after", root + options.start_after);
  } else if (versions) {
    const size_t separator = options.cursor.find('\0');
    add("version-id-marker", options.cursor.substr(0, separator));
    add("key-marker", options.cursor.substr(separator + 1));
  } else {
    add("continuation-token", options.cursor);
  }
  return query;
}

Result<ListPage> parse_listing(std::string_view body, bool versions, std::string_view root,
                               const ListOptions& options) {
  pugi::xml_document document;
  TRY(const auto result, load_root(document, body, versions ? "ListVersionsResult" : "ListBucketResult"));
  const KeyDecoder keys{text_of(result, "EncodingType") == "url", root, options.prefix};
  ListPage page;
  const bool merges = versions && may_be_grouped(result);
  std::vector<int64_t> times;
  for (const pugi::xml_node node : result.children()) {
    const std::string_view name = node.name();
    if (name == "Contents" || name == "Version" || name == "DeleteMarker") {
      TRY(ListEntry entry, parse_entry(node, versions, keys));
      const int64_t unix_ns = merges ? parse_iso8601(text_of(node, "LastModified")).value_or(0) : 0;
      // An empty key is the folder object that a web console makes for the remote's prefix.
      if (!entry.key.empty()) insert_in_order(page.entries, times, std::move(entry), unix_ns);
    } else if (name == "CommonPrefixes") {
      TRY(page.common_prefixes.emplace_back(), keys.relative(text_of(node, "Prefix")));
    }
  }
  if (text_of(result, "IsTruncated") == "false") return page;
  if (versions) {
    TRY(page.cursor, version_cursor(result, page, keys));
  } else {
    page.cursor = text_of(result, "NextContinuationToken");
  }
  if (page.cursor.empty() || page.cursor == options.cursor) {
    return invalid_response("is an incomplete listing that can't be continued");
  }
  return page;
}

Result<ObjectInfo> parse_object_info(HttpResponse response) {
  const std::string range = response.header("content-range");
  const auto size =
      parse_decimal(response.status == 206 ? range.substr(range.find('/') + 1) : response.header("content-length"));
  if (!size) return invalid_response("does not give the object's size");
  ObjectInfo info{.size = *size, .etag = response.header("etag"), .version_id = response.header("x-amz-version-id")};
  TRY(info.modified_unix_s, date_header(response, "last-modified"));
  info.headers = std::move(response.headers);
  return info;
}

Result<GetResult> parse_object(HttpResponse response, const GetOptions& options) {
  const bool starts_right = response.status == 206
                                ? response.header("content-range").starts_with(fmt::format("bytes {}-", options.offset))
                                : options.offset == 0;
  // libcurl has seen the last chunk.
  if (response.headers.contains("transfer-encoding")) {
    response.headers["content-length"] = std::to_string(response.body.size());
  }
  GetResult result{.body = std::exchange(response.body, {})};
  TRY(result.info, parse_object_info(std::move(response)));
  const uint64_t wanted = options.length == 0 ? UINT64_MAX : options.length;
  if (!starts_right || options.offset > result.info.size ||
      result.body.size() != std::min(wanted, result.info.size - options.offset)) {
    return invalid_response("is not the requested range");
  }
  return result;
}

Result<int64_t> parse_server_time(const HttpResponse& response) {
  pugi::xml_document document;
  TRY(load_root(document, response.body, "ListBucketResult"));
  return date_header(response, "date");
}

Result<std::string> parse_upload_id(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "InitiateMultipartUploadResult"));
  if (text_of(root, "UploadId").empty()) return invalid_response("has no <UploadId>");
  return std::string(text_of(root, "UploadId"));
}

Result<std::string> parse_completed_etag(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "CompleteMultipartUploadResult"));
  return std::string(text_of(root, "ETag"));
}

Result<Tags> parse_tags(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "Tagging"));
  Tags tags;
  for (const pugi::xml_node tag : root.child("TagSet").children("Tag")) {
    tags.emplace(text_of(tag, "Key"), text_of(tag, "Value"));
  }
  return tags;
}

Result<std::optional<Retention>> parse_retention(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "Retention"));
  if (text_of(root, "Mode").empty()) return std::optional<Retention>();
  Retention retention;
  TRY(retention.mode, mode_of(root));
  TRY(retention.until_unix_s, date_of(root, "RetainUntilDate"));
  return std::optional(retention);
}

Result<bool> parse_legal_hold(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "LegalHold"));
  return text_of(root, "Status") == "ON";
}

Result<Versioning> parse_versioning(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "VersioningConfiguration"));
  // MinIO suspends versioning for these keys.
  if (!text_of(root.child("ExcludedPrefixes"), "Prefix").empty()) return Versioning::suspended;
  if (text_of(root, "Status") == "Enabled") return Versioning::enabled;
  return text_of(root, "Status") == "Suspended" ? Versioning::suspended : Versioning::off;
}

Result<LockConfiguration> parse_lock_configuration(std::string_view body) {
  pugi::xml_document document;
  TRY(const auto root, load_root(document, body, "ObjectLockConfiguration"));
  LockConfiguration lock{.enabled = text_of(root, "ObjectLockEnabled") == "Enabled"};
  const pugi::xml_node rule = root.child("Rule").child("DefaultRetention");
  if (text_of(rule, "Mode").empty()) return lock;
  TRY(lock.default_mode, mode_of(rule));
  lock.default_days = parse_decimal<uint16_t>(text_of(rule, "Days")).value_or(0) +
                      365U * parse_decimal<uint16_t>(text_of(rule, "Years")).value_or(0);
  if (lock.default_days == 0) return invalid_response("has a default retention without a period");
  return lock;
}

}  // namespace cairn::remote
