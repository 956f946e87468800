#include "remote/http/http_client.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "remote/http/minio_listing.h"
#include "remote/http/responses.h"

namespace cairn::remote {
namespace {

// Some servers are silent while they join the parts.
constexpr Duration kCompletionTimeout = seconds(300);

std::string xml_element(std::string_view name, std::string_view text) {
  std::string escaped;
  for (const char c : text) {
    if (c == '&' || c == '<' || c == '>' || c == '\r') {
      escaped += fmt::format("&#{};", static_cast<unsigned>(c));
    } else {
      escaped += c;
    }
  }
  return fmt::format("<{0}>{1}</{0}>", name, escaped);
}

std::string xml_root(std::string_view name, std::string_view elements) {
  return fmt::format(R"(<{0} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{1}</{0}>)", name, elements);
}

std::string mode_name(LockMode mode) { return mode == LockMode::compliance ? "COMPLIANCE" : "GOVERNANCE"; }

// "2013-05-24T00:00:00Z"
std::string retention_date(int64_t unix_s) {
  return format_amz_timestamp(unix_s).insert(13, ":").insert(11, ":").insert(6, "-").insert(4, "-");
}

Headers object_headers(PutOptions options) {
  if (!options.tags.empty()) {
    append_canonical_query(options.headers["x-amz-tagging"], Query(options.tags.begin(), options.tags.end()), false);
  }
  if (options.retention) {
    options.headers["x-amz-object-lock-mode"] = mode_name(options.retention->mode);
    options.headers["x-amz-object-lock-retain-until-date"] = retention_date(options.retention->until_unix_s);
  }
  return std::move(options.headers);
}

S3Request version_request(const char* method, std::string key, const std::string& version_id,
                          const char* subresource = nullptr) {
  S3Request request{.method = method, .key = std::move(key)};
  if (subresource != nullptr) request.query.emplace_back(subresource, "");
  if (!version_id.empty()) request.query.emplace_back("versionId", version_id);
  return request;
}

S3Request upload_request(const char* method, const Upload& upload) {
  return {.method = method, .key = upload.key, .query = {{"uploadId", upload.id}}};
}

WriteResult write_result(const HttpResponse& response) {
  return {response.header("etag"), response.header("x-amz-version-id"), response.headers};
}

// CloudFront adds x-amz-cf-* to any page.
bool has_s3_header(const HttpResponse& response) {
  return std::ranges::any_of(response.headers, [](const auto& header) {
    return header.first.starts_with("x-amz-") && !header.first.starts_with("x-amz-cf-");
  });
}

bool is_html(const HttpResponse& response) { return response.header("content-type").starts_with("text/html"); }

// Any web server may respond to a change with 200. Swift's S3 also labels its empty responses as HTML.
Result<void> require_no_page(const HttpResponse& response) {
  const bool has_body = !response.body.empty();
  if (has_s3_header(response) ? is_html(response) && has_body : is_html(response) || has_body)
    return invalid_response("is a page, not a confirmation");
  return {};
}

// Some servers send no header of S3's with a plain object, but all with versions name the version.
Result<void> require_object(const HttpResponse& response, const std::string& version_id) {
  if (has_s3_header(response) || (!is_html(response) && (version_id.empty() || version_id == "null"))) return {};
  return invalid_response("is a page, not an object");
}

Result<WriteResult> stored_result(const HttpResponse& response) {
  if (response.header("etag").empty()) return invalid_response("has no ETag");
  TRY(require_no_page(response));
  return write_result(response);
}

bool failed_with(const Requester::Outcome& outcome, Errc errc) {
  return !outcome && outcome.error().error.code() == errc;
}
bool failed_with(const Requester::Outcome& outcome, std::string_view code) {
  return !outcome && outcome.error().code == code;
}

class HttpS3Client final : public S3Client {
 public:
  explicit HttpS3Client(Requester requester) : requester_(std::move(requester)) {}

  Task<Result<WriteResult>> put(std::string key, Body body, PutOptions options, CancelToken cancel) override {
    S3Request request{
        .method = "PUT", .key = std::move(key), .body = std::move(body), .allows_crc = options.authenticated};
    request.headers = object_headers(std::move(options));
    CO_TRY(const auto response, co_await send(request, cancel));
    co_return named(request, stored_result(response));
  }

  Task<Result<GetResult>> get(std::string key, GetOptions options, CancelToken cancel) override {
    S3Request request = version_request("GET", std::move(key), options.version_id);
    request.headers = options.headers;
    request.returns_object = true;
    request.max_response_bytes = options.length != 0 ? options.length : options.max_bytes;
    if (options.length != 0) {
      request.headers["range"] = fmt::format("bytes={}-{}", options.offset, options.offset + options.length - 1);
    } else if (options.offset != 0) {
      request.headers["range"] = fmt::format("bytes={}-", options.offset);
    }
    CO_TRY(auto response, co_await send(request, cancel));
    CO_TRY(named(request, require_object(response, options.version_id)));
    co_return named(request, parse_object(std::move(response), options));
  }

  Task<Result<ObjectInfo>> head(std::string key, GetOptions options, CancelToken cancel) override {
    S3Request request = version_request("HEAD", std::move(key), options.version_id);
    request.headers = std::move(options.headers);
    auto outcome = co_await requester_.perform(request, cancel);
    if (!outcome && outcome.error().status / 100 == 4) {
      // Without a body, a missing key looks like a missing bucket, and a wrong secret like a wrong clock.
      S3Request probe = request;
      probe.method = "GET";
      probe.headers["range"] = "bytes=0-0";
      outcome = co_await requester_.perform(probe, cancel);
      // The object has just appeared, or the probe has corrected the region.
      if (outcome || outcome.error().status == 416) outcome = co_await requester_.perform(request, cancel);
    }
    CO_TRY(auto response, response_of(request, std::move(outcome)));
    CO_TRY(named(request, require_object(response, options.version_id)));
    co_return named(request, parse_object_info(std::move(response)));
  }

  Task<Result<WriteResult>> remove(std::string key, DeleteOptions options, CancelToken cancel) override {
    S3Request request = version_request("DELETE", std::move(key), options.version_id);
    request.headers = std::move(options.headers);
    const auto response = co_await send(request, cancel);
    if (response.code() == Errc::not_found) co_return WriteResult{};
    if (!response) co_return response.error();
    CO_TRY(named(request, require_no_page(*response)));
    co_return write_result(*response);
  }

  Task<Result<ListPage>> list(ListOptions options, CancelToken cancel) override {
    return list_page(std::move(options), false, cancel);
  }
  Task<Result<ListPage>> list_versions(ListOptions options, CancelToken cancel) override {
    if (!options.delimiter.empty() || !is_minio_cursor(options.cursor))
      return list_page(std::move(options), true, cancel);
    const auto read = [this, cancel](ListOptions page) { return list_page(std::move(page), true, cancel); };
    return continue_minio_listing(read, requester_.prefix(), std::move(options));
  }

  Task<Result<Upload>> create_upload(std::string key, PutOptions options, CancelToken cancel) override {
    S3Request request = version_request("POST", key, "", "uploads");
    request.headers = object_headers(std::move(options));
    CO_TRY(const auto response, co_await send(request, cancel));
    CO_TRY(std::string id, named(request, parse_upload_id(response.body)));
    co_return Upload{std::move(key), std::move(id)};
  }

  Task<Result<std::string>> upload_part(Upload upload, uint32_t number, Body body, CancelToken cancel) override {
    S3Request request = upload_request("PUT", upload);
    request.query.emplace_back("partNumber", std::to_string(number));
    request.body = std::move(body);
    CO_TRY(const auto response, co_await send(request, cancel));
    CO_TRY(const auto stored, named(request, stored_result(response)));
    co_return stored.etag;
  }

  Task<Result<WriteResult>> complete_upload(Upload upload, std::vector<std::string> etags, Headers headers,
                                            CancelToken cancel) override {
    std::string parts;
    for (size_t i = 0; i < etags.size(); ++i) {
      parts += fmt::format("<Part><PartNumber>{}</PartNumber>{}</Part>", i + 1, xml_element("ETag", etags[i]));
    }
    const std::string document = xml_root("CompleteMultipartUpload", parts);
    S3Request request = upload_request("POST", upload);
    request.headers = std::move(headers);
    request.body = Body(document);
    request.stall_timeout = kCompletionTimeout;
    CO_TRY(const auto response, co_await send(request, cancel));
    WriteResult result = write_result(response);
    CO_TRY(result.etag, named(request, parse_completed_etag(response.body)));
    co_return result;
  }

  Task<Result<void>> abort_upload(Upload upload, CancelToken cancel) override {
    // Without an id, a server could take this for the deletion of the object.
    if (upload.id.empty()) co_return Result<void>{};
    const S3Request request = upload_request("DELETE", upload);
    const auto response = co_await send(request, cancel);
    if (!response && response.code() != Errc::not_found) co_return response.error();
    co_return Result<void>{};
  }

  Task<Result<Tags>> get_tags(std::string key, std::string version_id, CancelToken cancel) override {
    const S3Request request = version_request("GET", std::move(key), version_id, "tagging");
    CO_TRY(const auto response, co_await send(request, cancel));
    co_return named(request, parse_tags(response.body));
  }

  Task<Result<void>> put_tags(std::string key, std::string version_id, Tags tags, CancelToken cancel) override {
    std::string elements;
    for (const auto& [name, value] : tags) {
      elements += fmt::format("<Tag>{}{}</Tag>", xml_element("Key", name), xml_element("Value", value));
    }
    return put_document(version_request("PUT", std::move(key), version_id, "tagging"),
                        xml_root("Tagging", fmt::format("<TagSet>{}</TagSet>", elements)), cancel);
  }

  Task<Result<std::optional<Retention>>> get_retention(std::string key, std::string version_id,
                                                       CancelToken cancel) override {
    const S3Request request = version_request("GET", std::move(key), version_id, "retention");
    auto outcome = co_await requester_.perform(request, cancel);
    // InvalidRequest: the bucket has no object lock.
    if (lacks_lock(outcome) || failed_with(outcome, "InvalidRequest")) co_return std::optional<Retention>();
    CO_TRY(const auto response, response_of(request, std::move(outcome)));
    co_return named(request, parse_retention(response.body));
  }

  Task<Result<void>> put_retention(std::string key, std::string version_id, Retention retention,
                                   CancelToken cancel) override {
    const std::string elements = xml_element("Mode", mode_name(retention.mode)) +
                                 xml_element("RetainUntilDate", retention_date(retention.until_unix_s));
    return put_document(version_request("PUT", std::move(key), version_id, "retention"),
                        xml_root("Retention", elements), cancel);
  }

  Task<Result<bool>> get_legal_hold(std::string key, std::string version_id, CancelToken cancel) override {
    const S3Request request = version_request("GET", std::move(key), version_id, "legal-hold");
    auto outcome = co_await requester_.perform(request, cancel);
    if (lacks_lock(outcome)) co_return false;
    CO_TRY(const auto response, response_of(request, std::move(outcome)));
    co_return named(request, parse_legal_hold(response.body));
  }

  Task<Result<void>> put_legal_hold(std::string key, std::string version_id, bool on, CancelToken cancel) override {
    return put_document(version_request("PUT", std::move(key), version_id, "legal-hold"),
                        xml_root("LegalHold", xml_element("Status", on ? "ON" : "OFF")), cancel);
  }

  Task<Result<Versioning>> versioning(CancelToken cancel) override {
    const S3Request request{.method = "GET", .query = {{"versioning", ""}}};
    const auto response = co_await send(request, cancel);
    if (response.code() == Errc::unsupported) co_return Versioning::off;
    if (!response) co_return response.error();
    co_return named(request, parse_versioning(response->body));
  }

  Task<Result<LockConfiguration>> lock_configuration(CancelToken cancel) override {
    const S3Request request{.method = "GET", .query = {{"object-lock", ""}}};
    auto outcome = co_await requester_.perform(request, cancel);
    if (lacks_lock(outcome)) co_return LockConfiguration{};
    CO_TRY(const auto response, response_of(request, std::move(outcome)));
    co_return named(request, parse_lock_configuration(response.body));
  }

  Task<Result<int64_t>> server_time_unix_s(CancelToken cancel) override {
    const S3Request request{.method = "GET", .query = listing_query(false, requester_.prefix(), {.max_keys = 1})};
    CO_TRY(const auto response, co_await send(request, cancel));
    co_return named(request, parse_server_time(response));
  }

 private:
  static bool lacks_lock(const Requester::Outcome& outcome) {
    return failed_with(outcome, "ObjectLockConfigurationNotFoundError") ||
           failed_with(outcome, "NoSuchObjectLockConfiguration") || failed_with(outcome, Errc::unsupported);
  }

  // Names the remote and the request in an error.
  template <typename T>
  Result<T> named(const S3Request& request, Result<T> result) const {
    if (result) return result;
    return std::move(result).error().with_context(requester_.describe(request));
  }

  Result<HttpResponse> response_of(const S3Request& request, Requester::Outcome outcome) const {
    if (outcome) return *std::move(outcome);
    return named<HttpResponse>(request, std::move(outcome.error().error));
  }

  Task<Result<HttpResponse>> send(const S3Request& request, CancelToken cancel) {
    co_return response_of(request, co_await requester_.perform(request, cancel));
  }

  Task<Result<ListPage>> list_page(ListOptions options, bool versions, CancelToken cancel) {
    // Or the pool could return between the page and its check.
    if (requester_.traits().lists_partially) CO_TRY(co_await check_minio_pools(options.prefix, versions, cancel));
    const S3Request request{.method = "GET", .query = listing_query(versions, requester_.prefix(), options)};
    CO_TRY(const auto response, co_await send(request, cancel));
    CO_TRY(ListPage page, named(request, parse_listing(response.body, versions, requester_.prefix(), options)));
    if (versions ? is_minio_cursor(page.cursor) : is_minio_token(page.cursor))
      CO_TRY(co_await check_minio_pools(options.prefix, versions, cancel));
    co_return page;
  }

  // While a pool or an erasure set is down, MinIO leaves its keys out of a page that the others fill. A listing of an
  // unused prefix can't fill, so it returns the error. It stays in the folder, because a policy may allow no other.
  Task<Result<void>> check_minio_pools(std::string prefix, bool versions, CancelToken cancel) {
    const ListOptions unused{.prefix = prefix.substr(0, prefix.rfind('/') + 1) + "cairn-probe/unused"};
    const S3Request request{
        .method = "GET", .query = listing_query(versions, requester_.prefix(), unused), .retries = false};
    const auto response = co_await send(request, cancel);
    // A refusal says nothing about the pools.
    const bool passed =
        response || response.code() == Errc::permission_denied || response.code() == Errc::invalid_argument;
    requester_.traits().lists_partially = !passed;
    if (!passed) co_return response.error();
    co_return Result<void>{};
  }

  Task<Result<void>> put_document(S3Request request, std::string document, CancelToken cancel) {
    request.body = Body(document);
    CO_TRY(const auto response, co_await send(request, cancel));
    co_return named(request, require_no_page(response));
  }

  Requester requester_;
};

}  // namespace

std::unique_ptr<S3Client> make_http_client(Requester requester) {
  return std::make_unique<HttpS3Client>(std::move(requester));
}

}  // namespace cairn::remote
