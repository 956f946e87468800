// HttpClient: blocking HTTP requests through libcurl, one at a time. It keeps its connections for the next request.
//
// It follows no redirect, and ignores the environment's proxy: that is for the world outside, and a secret is not.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"

namespace cairn::system {

struct HttpRequest {
  std::string url{};
  std::string method{};                // empty: POST if there is a body, otherwise GET
  std::vector<std::string> headers{};  // "Name: value"
  std::optional<std::string> body{};
  size_t response_bytes_max = 0;
  Duration timeout{};
  Duration connect_timeout{};  // zero: only `timeout` applies
  std::string proxy{};         // a URL
  bool keeps_dot_segments = false;
  bool needs_http_1 = false;
  // Zero: no limit. Otherwise TLS sessions are not resumed either, so the server's certificate is checked that often.
  Duration connection_age_max{};
  std::function<bool()> is_cancelled{};  // asked about once a second

  // The first of these three that is set replaces the system's CAs.
  std::string pin{};  // "sha256//...", of the server's key; its issuer and name are then not verified
  std::string ca_file{};
  std::string ca_pem{};
  std::string client_certificate_pem{};
  std::string client_key_pem{};
  // If set, nothing is sent to a port of this machine unless root, this process's user or one of these listens on it.
  std::optional<std::vector<uid_t>> local_listeners{};
};

struct HttpResponse {
  int status = 0;
  std::string body{};
};

struct HttpFailure {
  // libcurl's CURLcode. WRITE_ERROR: the response is too large. NOT_BUILT_IN: it can't pin a key.
  // ABORTED_BY_CALLBACK: the request was cancelled, or the listener is another user.
  int code = 0;
  std::string summary{};  // the same for all failures with this code
  std::string detail{};
};

class HttpClient {
 public:
  HttpClient();

  // Any status is a response.
  std::expected<HttpResponse, HttpFailure> send(const HttpRequest& request);

 private:
  std::unique_ptr<void, void (*)(void*)> curl_;
};

}  // namespace cairn::system
