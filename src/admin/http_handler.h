// The admin API and the console on an HTTP server.
#pragma once

#include "admin/api.h"
#include "gateway/http/handler.h"

namespace cairn::admin {

class Console;

class HttpHandler final : public http::Handler {
 public:
  // Both outlive the handler.
  HttpHandler(Api& api, Console& console) : api_(api), console_(console) {}
  Task<void> handle(http::Request& request, http::ResponseWriter& response) override;

 private:
  Api& api_;
  Console& console_;
};

// With its body. Errors: too_large, or the client is gone.
Task<Result<Request>> read_request(http::Request* request);
Task<void> send_response(http::ResponseWriter* writer, Response response, bool token_was_sent = false);

}  // namespace cairn::admin
