#include "remote/http/requester.h"

#include <fmt/format.h>

#include <array>
#include <bit>

#include "base/base64.h"
#include "base/crc32c.h"
#include "base/digest.h"
#include "base/printable.h"
#include "base/typed_text.h"
#include "remote/http/responses.h"
#include "remote/http/text.h"
#include "system/uri.h"

namespace cairn::remote {
namespace {

constexpr int kMaxAttempts = 5;
constexpr int kMaxTimeouts = 2;
constexpr Duration kFirstBackoff = milliseconds(200);
// Up to this size, hashing on the loop costs less than the trip to another thread.
constexpr size_t kInlineHashBytes = 4 * kKiB;
constexpr const char* kCrcHeader = "x-amz-checksum-crc32c";
constexpr const char* kPayloadHashHeader = "x-amz-content-sha256";

std::string digest_of(const Body& body, DigestKind kind) {
  Digest digest(kind);
  for (const std::string_view piece : body.pieces()) digest.update(piece);
  return digest.finish();
}

std::string crc_of(const Body& body) {
  uint32_t crc = 0;
  for (const std::string_view piece : body.pieces()) crc = crc32c(std::as_bytes(std::span(piece)), crc);
  return to_base64(std::bit_cast<std::array<std::byte, 4>>(std::byteswap(crc)));
}

// The refusals of path-style requests by Alibaba's, Tencent's, Huawei's and Volcengine's services.
bool demands_virtual_host(const Failure& failure) {
  return failure.code == "SecondLevelDomainForbidden" || failure.code == "PathStyleDomainForbidden" ||
         failure.code == "VirtualHostDomainRequired" || failure.code == "InvalidPathAccess";
}

Requester::Outcome fail(Error error) { return std::unexpected(Failure{.error = std::move(error)}); }

Requester::Outcome outcome_of(const S3Request& request, Result<HttpResponse> response) {
  if (response.code() == Errc::closed || response.code() == Errc::timed_out) {
    return std::unexpected(
        Failure{.error = Error(Errc::unavailable, response.error().message()), .is_transient = true});
  }
  if (!response) return fail(std::move(response).error());
  // A server that has sent its status early reports a failure in the body of a 200.
  if (response->ok() && (request.returns_object || !parse_error_document(response->body))) return *std::move(response);
  return std::unexpected(classify_failure(*response));
}

}  // namespace

Requester::Requester(Context context, Settings settings, std::unique_ptr<Transport> transport)
    : context_(context),
      settings_(std::move(settings)),
      location_(*parse_url(settings_.url)),
      transport_(std::move(transport)) {}

std::string Requester::path_of(const S3Request& request) const {
  return request.key ? fmt::format("{}/{}{}", location_.bucket, location_.prefix, *request.key) : location_.bucket;
}

std::string Requester::describe(const S3Request& request) const {
  return printable(fmt::format("remote '{}': {} {}", settings_.name.empty() ? location_.host : settings_.name,
                               request.method, path_of(request)));
}

Task<Requester::Outcome> Requester::perform(const S3Request& request, CancelToken cancel) {
  // An empty key would address the bucket itself.
  if (request.key == "") co_return fail(Error(Errc::invalid_argument, "the key is empty"));
  if (request.key && request.key->starts_with('/') && location_.prefix.empty()) {
    // MinIO silently drops the slash, which would overwrite another object. It reveals itself by refusing this key.
    const S3Request probe{.method = "GET", .key = "a//b", .headers = {{"range", "bytes=0-0"}}};
    Outcome probed = co_await retry(probe, {}, cancel);
    if (!probed && probed.error().error.code() == Errc::unavailable) co_return probed;
    if (!probed && probed.error().code.starts_with("XMinio")) {
      co_return fail(Error(Errc::invalid_argument, "MinIO can't store a key that starts with '/'"));
    }
  }
  if (request.allows_crc && context_.traits.crc != ServerTraits::Crc::unsupported) {
    co_return co_await perform_with_crc(request, cancel);
  }
  co_return co_await retry(request, {}, cancel);
}

// Servers verify, ignore or refuse the CRC. MD5 is dropped only after one has echoed it.
Task<Requester::Outcome> Requester::perform_with_crc(const S3Request& request, CancelToken cancel) {
  using enum ServerTraits::Crc;
  ServerTraits::Crc& crc = context_.traits.crc;
  Outcome outcome = co_await retry(request, {.md5 = crc != verified, .crc = true}, cancel);
  if (outcome) {
    crc = outcome->headers.contains(kCrcHeader) ? verified : unsupported;
  } else if (const Errc code = outcome.error().error.code();
             code == Errc::invalid_argument || code == Errc::unsupported) {
    outcome = co_await retry(request, {}, cancel);
    if (outcome) crc = unsupported;
  }
  co_return outcome;
}

Task<Requester::Outcome> Requester::retry(const S3Request& request, Checksums checksums, CancelToken cancel) {
  auto http = co_await prepare(request, checksums);
  if (!http) co_return fail(std::move(http).error());
  int timeouts = 0;
  for (int attempt = 1; !cancel.cancelled(); ++attempt) {
    const std::string region = settings_.region.empty() ? context_.traits.region : settings_.region;
    const bool is_path_style = !context_.traits.needs_virtual_host;
    sign(request, region, *http);
    auto response = co_await transport_->send(*http, cancel);
    if (!response && cancel.cancelled()) break;
    if (response.code() == Errc::timed_out) ++timeouts;
    Outcome outcome = outcome_of(request, std::move(response));
    if (outcome || attempt == kMaxAttempts || timeouts == kMaxTimeouts) co_return outcome;

    const Failure& failure = outcome.error();
    if (settings_.region.empty() && !failure.region.empty() && failure.region != region) {
      context_.traits.region = failure.region;
      continue;
    }
    if (is_path_style && demands_virtual_host(failure)) {
      context_.traits.needs_virtual_host = true;
      continue;
    }
    if (!failure.is_transient || !request.retries) co_return outcome;
    const Duration half = kFirstBackoff * (int64_t{1} << (attempt - 1)) / 2;
    (void)co_await context_.loop.sleep(half + nanoseconds(context_.loop.rng().below(half.ns)), cancel);
  }
  co_return fail(Error(cancel.reason(), cancel.reason() == Errc::timed_out
                                            ? "no response in time; check the server and the network"
                                            : "the request was cancelled"));
}

Task<Result<HttpRequest>> Requester::prepare(const S3Request& request, Checksums checksums) {
  HttpRequest http{.method = request.method,
                   .body = request.body,
                   .max_response_bytes = request.max_response_bytes,
                   .stall_timeout = request.stall_timeout};
  for (const auto& [name, value] : request.headers) {
    if (!is_header_name(name) || !is_header_value(value)) {
      co_return Error(Errc::invalid_argument, fmt::format("the header '{}' is not valid in HTTP", printable(name)));
    }
    http.headers[lower_case(name)] = trim_whitespace(value);
  }
  const bool is_small = http.body.size() <= kInlineHashBytes;
  // The signature covers a large body through its checksum header, so that the body is hashed only once.
  const auto hash = [&] {
    http.headers[kPayloadHashHeader] = is_small ? hex_of(digest_of(http.body, DigestKind::sha256)) : "UNSIGNED-PAYLOAD";
    if (checksums.md5 && http.has_body())
      http.headers["content-md5"] = to_base64(digest_of(http.body, DigestKind::md5));
    if (checksums.crc) http.headers[kCrcHeader] = crc_of(http.body);
  };
  if (is_small) {
    hash();
  } else {
    CO_TRY(co_await transport_->compute(hash));
  }
  co_return http;
}

void Requester::sign(const S3Request& request, const std::string& region, HttpRequest& http) const {
  std::string host = location_.host;
  std::string path = "/" + system::uri_encode(path_of(request), true);
  if (context_.traits.needs_virtual_host) {
    host = lower_case(location_.bucket) + "." + host;
    path = request.key ? path.substr(1 + location_.bucket.size()) : "/";
  }
  std::string query;
  append_canonical_query(query, request.query, false);
  http.url =
      fmt::format("{}://{}{}{}{}", location_.tls ? "https" : "http", host, path, query.empty() ? "" : "?", query);

  const std::string timestamp = format_amz_timestamp(context_.wall_clock.unix_ns() / seconds(1).ns);
  http.headers.erase("authorization");
  http.headers["host"] = host;
  http.headers["x-amz-date"] = timestamp;
  std::string canonical = fmt::format("{}\n{}\n{}\n", http.method, path, query);
  std::string names;
  for (const auto& [name, value] : http.headers) {
    append_canonical_value(canonical.append(name).append(":"), value);
    canonical += '\n';
    names.append(names.empty() ? "" : ";").append(name);
  }
  canonical += fmt::format("\n{}\n{}", names, http.headers[kPayloadHashHeader]);

  const std::string date = timestamp.substr(0, 8);
  const std::string scope = fmt::format("{}/{}/s3/aws4_request", date, region);
  const Sha256 key = derive_signing_key(settings_.secret_key, date, region, "s3");
  http.headers["authorization"] =
      fmt::format("{} Credential={}/{}, SignedHeaders={}, Signature={}", kSignatureAlgorithm, settings_.access_key,
                  scope, names, sign_canonical_request(key, timestamp, scope, canonical));
}

}  // namespace cairn::remote
