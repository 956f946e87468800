#include "cli/http_client.h"

#include <curl/curl.h>
#include <fmt/format.h>

#include <utility>

#include "base/printable.h"
#include "base/typed_text.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxBodyBytes = size_t{64} << 20;
constexpr Duration kConnectTimeout = seconds(5);

Failure failure_of(const system::HttpFailure& failure, const HttpRequest& request) {
  const std::string& why = failure.detail;
  switch (failure.code) {
    case CURLE_COULDNT_CONNECT:
    case CURLE_COULDNT_RESOLVE_HOST: {
      const std::string cause = fmt::format("no node responds at {} ({})", request.url, why);
      return {.exit = Exit::unreachable,
              .code = "unavailable",
              .message = cause + "; is cairnd running? Select another node with --endpoint or CAIRN_ENDPOINT",
              .cause = cause};
    }
    case CURLE_ABORTED_BY_CALLBACK:
      return {Exit::unreachable, "unavailable",
              fmt::format("this machine has no running node at {}: that port is another user's, so nothing was sent. "
                          "If that user runs the node, name its data directory with --data",
                          request.url)};
    case CURLE_OPERATION_TIMEDOUT:
      return {Exit::unreachable, "timed_out", fmt::format("{} did not respond in time ({})", request.url, why)};
    case CURLE_GOT_NOTHING:
    case CURLE_RECV_ERROR:
    case CURLE_SEND_ERROR:
      return {Exit::unreachable, "closed", fmt::format("{} closed the connection ({})", request.url, why)};
    case CURLE_PEER_FAILED_VERIFICATION:
      return {Exit::error, kUntrusted,
              fmt::format("can't verify the certificate of {} ({}); use a host name that the certificate has, and name "
                          "its CA, or a self-signed certificate itself, with --ca-file or CAIRN_CA_FILE",
                          request.url, why)};
    case CURLE_SSL_PINNEDPUBKEYNOTMATCH:
      return {Exit::error, kUntrusted, fmt::format("{} has another certificate than the node's", request.url)};
    case CURLE_NOT_BUILT_IN:
      return {Exit::error, "unsupported", "this libcurl can't pin a certificate; use --ca-file"};
    case CURLE_SSL_CACERT_BADFILE:
      return {Exit::usage, "invalid_argument",
              fmt::format("can't read CA certificates ({}); --ca-file or CAIRN_CA_FILE must name a PEM file", why)};
    case CURLE_SSL_CONNECT_ERROR:
      return {Exit::error, "protocol_error",
              fmt::format("the TLS handshake with {} failed ({}); if the node has no tls.certificate, use http://",
                          request.url, why)};
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
      return {Exit::usage, "invalid_argument",
              fmt::format("'{}' is not an endpoint; use for example 127.0.0.1:7070", request.url)};
    default:
      return {Exit::error, "unknown", fmt::format("{}: {}", request.url, why)};
  }
}

}  // namespace

std::expected<HttpResponse, Failure> send(const HttpRequest& request) {
  system::HttpRequest sent{.url = request.url,
                           .method = request.method,
                           .response_bytes_max = kMaxBodyBytes,
                           .timeout = request.timeout,
                           .connect_timeout = kConnectTimeout,
                           // Otherwise the policy of a user named "." would be the user named "policy".
                           .keeps_dot_segments = true,
                           .pin = request.pin,
                           .ca_file = request.ca_file};
  if (!lower_case(request.url).starts_with("https://")) sent.local_listeners = request.node_users;
  if (!request.bearer_token.empty()) sent.headers.push_back("Authorization: Bearer " + request.bearer_token);
  if (!request.user.empty()) sent.headers.push_back("X-Cairn-User: " + printable(request.user));
  if (!request.idempotency_key.empty())
    sent.headers.push_back("Idempotency-Key: " + printable(request.idempotency_key));
  if (!request.json_body.empty()) sent.headers.emplace_back("Content-Type: application/json");
  if (!request.json_body.empty() || request.method == "POST") sent.body = request.json_body;
  auto response = system::HttpClient().send(sent);
  if (!response) return failure_of(response.error(), request);
  return *std::move(response);
}

}  // namespace cairn::cli
