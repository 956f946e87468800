#include "admin/console/object_browser.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <vector>

#include "admin/requests/input.h"
#include "base/sha256.h"
#include "gateway/objects/requester.h"
#include "gateway/s3/sigv4.h"
#include "object/credential_epoch.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxObjectKeyBytes = 1024;
constexpr std::string_view kInternalHost = "console";
// Of the browser's headers only these and user metadata reach the gateway. Above all, no copy source does.
constexpr auto kBrowserHeaders = std::to_array<std::string_view>(
    {"cache-control", "content-disposition", "content-encoding", "content-language", "content-length", "content-type",
     "expires", "if-match", "if-none-match", "user-agent", "x-amz-checksum-crc32", "x-amz-copy-source-if-match",
     "x-amz-copy-source-range", "x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id",
     "x-amz-storage-class", "x-amz-tagging", "x-amz-website-redirect-location"});

bool is_browser_header(std::string_view name) {
  return name.starts_with("x-amz-meta-") || std::ranges::find(kBrowserHeaders, name) != kBrowserHeaders.end();
}

s3::Authorization authorization_at(int64_t unix_ns, const std::string& region, std::vector<std::string> headers) {
  s3::Authorization authorization;
  authorization.timestamp = s3::format_amz_timestamp(unix_ns / seconds(1).ns);
  authorization.date = authorization.timestamp.substr(0, 8);
  authorization.region = region;
  authorization.service = "s3";
  authorization.signed_headers = std::move(headers);
  authorization.payload_hash = "UNSIGNED-PAYLOAD";
  return authorization;
}

// Clients would resolve a segment "." or ".." before they send the URL.
std::string object_path(std::string_view bucket, std::string_view key) {
  const std::string segments = fmt::format("/{}/", key);
  const bool keeps_slashes = !segments.contains("/./") && !segments.contains("/../");
  return fmt::format("/{}{}{}", s3::uri_encode(bucket, false), key.empty() ? "" : "/",
                     s3::uri_encode(key, keeps_slashes));
}

struct BrowserTarget {
  std::string target;
  std::string copy_source;  // empty, or a version of the same object
};

// S3's request target for the console's query.
Result<BrowserTarget> s3_target_of(const http::Request& request) {
  const auto parameters = s3::parse_query(request.query());
  if (!parameters) return Error(Errc::invalid_argument, "the query contains a malformed percent-encoding");
  std::string bucket;
  std::string key;
  std::optional<std::string> source_version;
  std::vector<std::string> query;
  for (const auto& [name, value] : *parameters) {
    if (name == "bucket" || name == "key") {
      (name == "key" ? key : bucket) = value;
    } else if (name == "source-version") {
      source_version = value;
    } else {
      query.push_back(s3::uri_encode(name, false) + "=" + s3::uri_encode(value, false));
    }
  }
  // The gateway decodes the path before it looks for the bucket's end.
  if (bucket.contains('/') || (bucket.empty() && !key.empty()))
    return Error(Errc::invalid_argument, "'bucket' is not the name of a bucket");
  // Any further parameter could select an operation that returns content.
  const bool reads_tags = query.size() == 2 && query[0].starts_with("versionId=") && query[1] == "tagging=";
  if (request.method() == http::Method::get && !key.empty() && !reads_tags)
    return Error(Errc::permission_denied, "the console's port serves no objects; download them from the S3 port");
  if (request.method() == http::Method::post && key.empty())
    return Error(Errc::invalid_argument, "a POST needs a 'key'");
  if (source_version && (request.method() != http::Method::put || key.empty()))
    return Error(Errc::invalid_argument, "'source-version' needs a PUT with a 'key'");
  const std::string path = object_path(bucket, key);
  return BrowserTarget{fmt::format("{}{}{}", path, query.empty() ? "" : "?", fmt::join(query, "&")),
                       source_version ? path + "?versionId=" + s3::uri_encode(*source_version, false) : std::string()};
}

}  // namespace

Task<Result<Login>> ObjectBrowser::log_in(std::string access_key, std::string secret_key) {
  const Error wrong(Errc::unauthenticated,
                    "the access key or its secret is wrong, or the key has been removed or has expired");
  const Error unverified(Errc::unavailable, "the key can't be verified while the metadata store is unavailable");
  const auto key = co_await context_.store.get_access_key(access_key, call_context());
  if (!key) co_return key.code() == Errc::not_found ? wrong : unverified;
  if (!equal_secret(key->secret_key, secret_key)) co_return wrong;
  const auto principal = co_await objects::principal_of_key(context_.store, *key, call_context());
  if (principal.code() == Errc::permission_denied) co_return Error(Errc::unauthenticated, "this user is disabled");
  if (!principal) co_return principal.code() == Errc::unauthenticated ? wrong : unverified;
  const auto epoch = co_await object::read_credential_epoch(context_.store, key->user, call_context());
  if (!epoch) co_return epoch.code() == Errc::not_found ? wrong : unverified;
  co_return Login{.name = key->user,
                  .access_key = std::move(access_key),
                  .secret_key = std::move(secret_key),
                  .epoch = key->user_id.to_string() + *epoch};
}

Task<Result<void>> ObjectBrowser::choose_key(Login* login) {
  const bool is_administrator = login->role == Role::administrator;
  const std::string user = is_administrator ? std::string(access::kAdministrator) : login->person();
  const auto has_all_rights = [&](const object::ObjectStore::AccessKey& key) {
    return key.user == user && !key.restricted && key.policy.empty() && !key.has_expired(context_.wall_clock.unix_ns());
  };
  if (!login->access_key.empty()) {
    const auto key = co_await context_.store.get_access_key(login->access_key, call_context());
    if (key && has_all_rights(*key) && key->secret_key == login->secret_key) co_return Result<void>();
  }
  CO_TRY(auto keys, co_await context_.store.list_access_keys(call_context()));
  std::erase_if(keys, [&](const auto& key) { return !has_all_rights(key); });
  if (keys.empty()) {
    co_return Error(Errc::condition_failed,
                    is_administrator
                        ? "the object browser needs an access key of the user admin; create one with 'cairn key create "
                          "--user admin'"
                        : "the object browser needs an access key of yours that has no policy; create one first");
  }
  // Links end with the key that has signed them. Of those that last longest, the oldest is the least likely to go.
  const auto& chosen = *std::ranges::min_element(keys, {}, [](const object::ObjectStore::AccessKey& key) {
    return std::pair(-(key.expires_unix_ns != 0 ? key.expires_unix_ns : INT64_MAX), key.created_unix_ns);
  });
  login->access_key = chosen.access_key;
  login->secret_key = chosen.secret_key;
  co_return Result<void>();
}

Task<Result<void>> ObjectBrowser::forward(const Login* login, http::Request* request, http::ResponseWriter* response) {
  CO_TRY(const BrowserTarget wanted, s3_target_of(*request));
  s3::Authorization authorization = authorization_at(context_.wall_clock.unix_ns(), context_.region, {});
  http::RequestHead head = request->head();
  head.target = wanted.target;
  head.host = kInternalHost;
  head.headers.clear();
  s3::AuthRequest signed_part{head.method_text,
                              head.path(),
                              head.query(),
                              {{"host", kInternalHost},
                               {"x-amz-content-sha256", authorization.payload_hash},
                               {"x-amz-date", authorization.timestamp}}};
  if (!wanted.copy_source.empty()) signed_part.headers.emplace_back("x-amz-copy-source", wanted.copy_source);
  for (const http::Headers::Field& field : request->headers()) {
    if (is_browser_header(field.name)) signed_part.headers.emplace_back(field.name, field.value);
  }
  std::set<std::string> names;
  for (const auto& header : signed_part.headers) names.emplace(header.first);
  authorization.signed_headers.assign(names.begin(), names.end());
  const std::string credential =
      fmt::format("AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={}", login->access_key,
                  authorization.scope(), fmt::join(authorization.signed_headers, ";"),
                  s3::compute_signature(s3::signing_key(login->secret_key, authorization), authorization, signed_part));
  head.headers.add("authorization", credential);
  for (const auto& [name, value] : signed_part.headers) head.headers.add(name, value);
  http::Request signed_request({.head = &head,
                                .peer = request->peer(),
                                .body = &request->body(),
                                .pool = &request->pool(),
                                .hold_limits = &request->hold_limits(),
                                .cancel = request->cancel(),
                                .tls = request->is_tls()});
  co_await context_.s3.handle(signed_request, *response);
  co_return Result<void>();
}

Task<int64_t> ObjectBrowser::key_expiry_unix_ns(const Login* login) {
  const auto key = co_await context_.store.get_access_key(login->access_key, call_context());
  co_return key && key->expires_unix_ns != 0 ? key->expires_unix_ns : INT64_MAX;
}

Result<nlohmann::json> ObjectBrowser::presign(const Login& login, int64_t expiry_unix_ns,
                                              const Request& request) const {
  TRY(const nlohmann::json body,
      parse_body(request, {"host", "bucket", "key", "version", "valid_seconds", "download"}));
  TRY(const std::string host, text_member(body, "host", kMaxNameBytes));
  TRY(const std::string bucket, text_member(body, "bucket", kMaxObjectKeyBytes));
  TRY(const std::string key, text_member(body, "key", kMaxObjectKeyBytes));
  TRY(const std::string version, text_member(body, "version", kMaxNameBytes));
  TRY(const uint64_t valid_seconds, number_member(body, "valid_seconds", 0));
  TRY(const bool is_download, flag_member(body, "download"));
  if (host.empty() || bucket.empty() || key.empty())
    return Error(Errc::invalid_argument, "a link needs 'host', 'bucket' and 'key'");
  if (valid_seconds == 0 || valid_seconds > s3::kMaxExpirySeconds)
    return Error(Errc::invalid_argument, "a link can be valid for 1 second to 7 days");

  s3::Authorization authorization = authorization_at(context_.wall_clock.unix_ns(), context_.region, {"host"});
  authorization.presigned = true;
  std::string query = fmt::format(
      "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={}&X-Amz-Date={}&X-Amz-Expires={}&X-Amz-SignedHeaders=host",
      s3::uri_encode(login.access_key + "/" + authorization.scope(), false), authorization.timestamp, valid_seconds);
  if (!version.empty()) query += "&versionId=" + s3::uri_encode(version, false);
  if (is_download) {
    const std::string name = s3::uri_encode(key.substr(key.rfind('/') + 1), false);
    query += "&response-content-disposition=" + s3::uri_encode("attachment; filename*=UTF-8''" + name, false);
    // A browser would decompress the object, and save that under the same name.
    query += "&response-content-encoding=identity";
  }
  const std::string path = object_path(bucket, key);
  const std::string signature = s3::compute_signature(s3::signing_key(login.secret_key, authorization), authorization,
                                                      {"GET", path, query, {{"host", host}}});
  const int64_t left_seconds = (expiry_unix_ns - context_.wall_clock.unix_ns()) / seconds(1).ns;
  return nlohmann::json{{"path", fmt::format("{}?{}&X-Amz-Signature={}", path, query, signature)},
                        {"valid_seconds", std::clamp<int64_t>(left_seconds, 0, static_cast<int64_t>(valid_seconds))}};
}

}  // namespace cairn::admin
