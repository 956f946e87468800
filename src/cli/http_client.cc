#include "cli/http_client.h"

#include <curl/curl.h>
#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "base/local_user.h"
#include "base/printable.h"
#include "base/typed_text.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxBodyBytes = size_t{64} << 20;
constexpr long kConnectTimeoutMs = 5'000;

size_t append_body(char* data, size_t size, size_t count, void* body) {
  auto& text = *static_cast<std::string*>(body);
  const size_t bytes = size * count;
  if (text.size() + bytes > kMaxBodyBytes) return 0;  // curl takes this for an error and stops
  text.append(data, bytes);
  return bytes;
}

struct CurlCleanup {
  void operator()(CURL* curl) const { curl_easy_cleanup(curl); }
  void operator()(curl_slist* list) const { curl_slist_free_all(list); }
};

// When a node stops, any user of its machine can take its port. Without TLS, only the kernel can tell who has.
struct ListenerCheck {
  static int note_socket(void* check, curl_socket_t socket, curlsocktype /*purpose*/) {
    static_cast<ListenerCheck*>(check)->sockets.push_back(socket);
    return CURL_SOCKOPT_OK;
  }

  static int before_request(void* check, char* server, char* own, int /*server_port*/, int /*own_port*/) {
    const bool is_local = std::string_view(server) == own || std::string_view(server).starts_with("127.");
    const auto& self = *static_cast<const ListenerCheck*>(check);
    const auto is_node = [&self](int socket) {
      const std::optional<uid_t> user = listening_user(socket);
      return user && (is_root_or_self(user) || std::ranges::count(self.node_users, *user) > 0);
    };
    // libcurl has closed the sockets of the addresses that it does not use.
    return !is_local || std::ranges::any_of(self.sockets, is_node) ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
  }

  std::vector<uid_t> node_users;
  std::vector<int> sockets{};
};

Failure failure_of(CURLcode code, const HttpRequest& request, const char* detail) {
  const std::string why = detail[0] != '\0' ? detail : curl_easy_strerror(code);
  switch (code) {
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
  const std::unique_ptr<CURL, CurlCleanup> curl(curl_easy_init());
  if (!curl) return std::unexpected(Failure{Exit::error, "unknown", "can't initialize libcurl"});
  HttpResponse response;
  char detail[CURL_ERROR_SIZE] = "";
  const auto set = [&](CURLoption option, auto value) { curl_easy_setopt(curl.get(), option, value); };
  set(CURLOPT_URL, request.url.c_str());
  set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
  set(CURLOPT_PROTOCOLS_STR, "http,https");
  // Otherwise the policy of a user named "." would be the user named "policy".
  set(CURLOPT_PATH_AS_IS, 1L);
  set(CURLOPT_NOSIGNAL, 1L);
  // A proxy of the environment is for the world outside; a bearer token isn't.
  set(CURLOPT_NOPROXY, "*");
  if (!request.pin.empty()) {
    // libcurl checks a pin also when it verifies nothing else.
    if (curl_easy_setopt(curl.get(), CURLOPT_PINNEDPUBLICKEY, request.pin.c_str()) != CURLE_OK) {
      return std::unexpected(
          Failure{Exit::error, "unsupported", "this libcurl can't pin a certificate; use --ca-file"});
    }
    set(CURLOPT_SSL_VERIFYPEER, 0L);
    set(CURLOPT_SSL_VERIFYHOST, 0L);
  } else if (!request.ca_file.empty()) {
    set(CURLOPT_CAINFO, request.ca_file.c_str());
    set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  }
  ListenerCheck check{request.node_users.value_or(std::vector<uid_t>())};
  if (request.node_users && !lower_case(request.url).starts_with("https://")) {
    set(CURLOPT_SOCKOPTFUNCTION, &ListenerCheck::note_socket);
    set(CURLOPT_SOCKOPTDATA, &check);
    set(CURLOPT_PREREQFUNCTION, &ListenerCheck::before_request);
    set(CURLOPT_PREREQDATA, &check);
  }
  set(CURLOPT_CONNECTTIMEOUT_MS, kConnectTimeoutMs);
  set(CURLOPT_TIMEOUT_MS, static_cast<long>(request.timeout.ms()));
  set(CURLOPT_ERRORBUFFER, static_cast<char*>(detail));
  set(CURLOPT_WRITEFUNCTION, &append_body);
  set(CURLOPT_WRITEDATA, &response.body);

  std::unique_ptr<curl_slist, CurlCleanup> headers;
  const auto add_header = [&](const std::string& header) {
    headers.reset(curl_slist_append(headers.release(), header.c_str()));
  };
  if (!request.bearer_token.empty()) add_header("Authorization: Bearer " + request.bearer_token);
  if (!request.user.empty()) add_header("X-Cairn-User: " + printable(request.user));
  if (!request.idempotency_key.empty()) add_header("Idempotency-Key: " + printable(request.idempotency_key));
  if (!request.json_body.empty()) {
    add_header("Content-Type: application/json");
    set(CURLOPT_POSTFIELDS, request.json_body.c_str());
    set(CURLOPT_POSTFIELDSIZE, static_cast<long>(request.json_body.size()));
  } else if (request.method == "POST") {
    set(CURLOPT_POSTFIELDS, "");
    set(CURLOPT_POSTFIELDSIZE, 0L);
  }
  set(CURLOPT_HTTPHEADER, headers.get());

  const CURLcode code = curl_easy_perform(curl.get());
  if (code != CURLE_OK) return std::unexpected(failure_of(code, request, detail));
  curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &response.status);
  return response;
}

}  // namespace cairn::cli
