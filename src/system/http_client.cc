#include "system/http_client.h"

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "base/local_user.h"

namespace cairn::system {
namespace {

// The state of one request, for libcurl's callbacks.
struct Exchange {
  static size_t collect(char* data, size_t /*one*/, size_t size, void* exchange) {
    auto& self = *static_cast<Exchange*>(exchange);
    if (self.response.body.size() + size > self.request.response_bytes_max) return 0;
    self.response.body.append(data, size);
    return size;
  }

  static int check_cancelled(void* exchange, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
    return static_cast<Exchange*>(exchange)->request.is_cancelled() ? 1 : 0;
  }

  static int note_socket(void* exchange, curl_socket_t socket, curlsocktype /*purpose*/) {
    static_cast<Exchange*>(exchange)->sockets.push_back(socket);
    return CURL_SOCKOPT_OK;
  }

  // When a server stops, any user of its machine can take its port. Without TLS, only the kernel can tell who has.
  static int check_listener(void* exchange, char* server, char* own, int /*server_port*/, int /*own_port*/) {
    const bool is_local = std::string_view(server) == own || std::string_view(server).starts_with("127.");
    const auto& self = *static_cast<const Exchange*>(exchange);
    const auto is_trusted = [&self](int socket) {
      const std::optional<uid_t> user = listening_user(socket);
      return user && (is_root_or_self(user) || std::ranges::count(*self.request.local_listeners, *user) > 0);
    };
    // libcurl has closed the sockets of the addresses that it does not use.
    return !is_local || std::ranges::any_of(self.sockets, is_trusted) ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
  }

  const HttpRequest& request;
  HttpResponse response{};
  std::vector<int> sockets{};
  std::array<char, CURL_ERROR_SIZE> detail{};
};

void set_pem(CURL* curl, CURLoption option, std::string pem) {
  curl_blob blob{.data = pem.data(), .len = pem.size(), .flags = CURL_BLOB_COPY};
  if (!pem.empty()) curl_easy_setopt(curl, option, &blob);
}

// False: this libcurl can't pin a key.
bool set_up_tls(CURL* curl, const HttpRequest& request) {
  set_pem(curl, CURLOPT_SSLCERT_BLOB, request.client_certificate_pem);
  set_pem(curl, CURLOPT_SSLKEY_BLOB, request.client_key_pem);
  if (!request.pin.empty()) {
    // libcurl checks a pin also when it verifies nothing else.
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    return curl_easy_setopt(curl, CURLOPT_PINNEDPUBLICKEY, request.pin.c_str()) == CURLE_OK;
  }
  if (request.ca_file.empty() && request.ca_pem.empty()) return true;
  if (request.ca_file.empty()) set_pem(curl, CURLOPT_CAINFO_BLOB, request.ca_pem);
  // Or the system's authorities would be trusted, too.
  curl_easy_setopt(curl, CURLOPT_CAINFO, request.ca_file.empty() ? nullptr : request.ca_file.c_str());
  curl_easy_setopt(curl, CURLOPT_CAPATH, static_cast<const char*>(nullptr));
  return true;
}

CURLcode perform_exchange(CURL* curl, Exchange& exchange) {
  const HttpRequest& request = exchange.request;
  if (!set_up_tls(curl, request)) return CURLE_NOT_BUILT_IN;
  std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(nullptr, &curl_slist_free_all);
  for (const std::string& header : request.headers) {
    curl_slist* const first = curl_slist_append(headers.get(), header.c_str());
    if (first == nullptr) return CURLE_OUT_OF_MEMORY;
    if (!headers) headers.reset(first);
  }
  const auto set = [curl](CURLoption option, auto value) { curl_easy_setopt(curl, option, value); };
  set(CURLOPT_URL, request.url.c_str());
  set(CURLOPT_PROTOCOLS_STR, "http,https");
  set(CURLOPT_PATH_AS_IS, request.keeps_dot_segments ? 1L : 0L);
  set(CURLOPT_HTTPHEADER, headers.get());
  set(CURLOPT_PROXY, request.proxy.c_str());
  set(CURLOPT_NOPROXY, request.proxy.empty() ? "*" : "");
  set(CURLOPT_NOSIGNAL, 1L);
  // Otherwise a request that has timed out still waits for its name lookup.
  set(CURLOPT_QUICK_EXIT, 1L);
  set(CURLOPT_TIMEOUT_MS, static_cast<long>(request.timeout.ms()));
  set(CURLOPT_CONNECTTIMEOUT_MS, static_cast<long>(request.connect_timeout.ms()));
  set(CURLOPT_ERRORBUFFER, exchange.detail.data());
  set(CURLOPT_WRITEFUNCTION, &Exchange::collect);
  set(CURLOPT_WRITEDATA, &exchange);
  if (!request.method.empty()) set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
  if (request.needs_http_1) set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
  if (request.body) {
    set(CURLOPT_POSTFIELDS, request.body->c_str());
    set(CURLOPT_POSTFIELDSIZE, static_cast<long>(request.body->size()));
  }
  if (request.connection_age_max > Duration()) {
    set(CURLOPT_MAXLIFETIME_CONN, static_cast<long>(request.connection_age_max.ms() / 1000));
    set(CURLOPT_SSL_SESSIONID_CACHE, 0L);
  }
  if (request.is_cancelled) {
    set(CURLOPT_NOPROGRESS, 0L);
    set(CURLOPT_XFERINFOFUNCTION, &Exchange::check_cancelled);
    set(CURLOPT_XFERINFODATA, &exchange);
  }
  if (request.local_listeners) {
    // Only a new connection reports its socket.
    set(CURLOPT_FRESH_CONNECT, 1L);
    set(CURLOPT_SOCKOPTFUNCTION, &Exchange::note_socket);
    set(CURLOPT_SOCKOPTDATA, &exchange);
    set(CURLOPT_PREREQFUNCTION, &Exchange::check_listener);
    set(CURLOPT_PREREQDATA, &exchange);
  }
  const CURLcode code = curl_easy_perform(curl);
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  exchange.response.status = static_cast<int>(status);
  return code;
}

}  // namespace

HttpClient::HttpClient() : curl_(curl_easy_init(), [](void* curl) { curl_easy_cleanup(static_cast<CURL*>(curl)); }) {}

std::expected<HttpResponse, HttpFailure> HttpClient::send(const HttpRequest& request) {
  auto* const curl = static_cast<CURL*>(curl_.get());
  Exchange exchange{.request = request};
  const CURLcode code = curl != nullptr ? perform_exchange(curl, exchange) : CURLE_FAILED_INIT;
  if (curl != nullptr) curl_easy_reset(curl);
  if (code == CURLE_OK) return std::move(exchange.response);
  const char* const summary = curl_easy_strerror(code);
  const char* const detail = exchange.detail.front() != '\0' ? exchange.detail.data() : summary;
  return std::unexpected(HttpFailure{.code = static_cast<int>(code), .summary = summary, .detail = detail});
}

}  // namespace cairn::system
