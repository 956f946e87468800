// HttpCaller: the seam to HTTP servers that the administrator has configured, such as webhooks and Keystone.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "reactor/task.h"

namespace cairn::object {

class HttpCaller {
 public:
  struct Request {
    std::string url;
    std::vector<std::string> headers{};  // "Name: value"
    std::string body{};                  // empty: GET; otherwise POST
    std::string ca_pem{};                // the authorities to trust; empty: the system's
    std::string proxy{};                 // a URL; empty: none, whatever the environment says
  };
  struct Response {
    int status = 0;
    std::string body{};
  };
  virtual ~HttpCaller() = default;
  // Any status is a response, and redirects are not followed. Ends within a few seconds. Errors: unavailable, busy.
  virtual Task<Result<Response>> call(Request request) = 0;
};

}  // namespace cairn::object
