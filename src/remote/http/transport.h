// Transport: the seam between the S3 protocol, which runs on a loop, and the work that must not run there.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/time.h"
#include "remote/s3_client.h"

namespace cairn::remote {

struct HttpRequest {
  std::string method{};
  std::string url{};
  Headers headers{};
  Body body{};
  uint64_t max_response_bytes = 0;  // of a successful response's body
  Duration stall_timeout{};

  bool has_body() const { return method == "PUT" || method == "POST"; }
};

struct HttpResponse {
  int status = 0;
  Headers headers{};
  std::string body{};

  bool ok() const { return status >= 200 && status < 300; }
  // Empty if it is absent.
  std::string header(std::string_view name) const {
    const auto found = headers.find(name);
    return found == headers.end() ? std::string() : found->second;
  }
};

class Transport {
 public:
  virtual ~Transport() = default;
  // One attempt. Any status is a response, and redirects are not followed. After closed (the connection failed) and
  // timed_out, a retry may succeed. Other errors: unavailable, too_large, cancelled.
  virtual Task<Result<HttpResponse>> send(const HttpRequest& request, CancelToken cancel) = 0;
  // Runs CPU-bound work off the loop. Errors: unavailable.
  virtual Task<Result<void>> compute(std::function<void()> work) = 0;
};

}  // namespace cairn::remote
