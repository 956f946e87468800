// Requests on their way to another node, and its responses.
#include <charconv>
#include <utility>
#include <vector>

#include "admin/api_routes.h"
#include "admin/auth/authenticator.h"
#include "admin/packed_fields.h"
#include "admin/requests/page.h"

namespace cairn::admin {
namespace {

Result<Response> decode_response(const Result<std::string>& bytes) {
  if (!bytes) return bytes.error();
  TRY(std::vector<std::string> fields, unpack_fields(*bytes, 3));
  Response response{.status = 0, .content_type = std::move(fields[1]), .body = std::move(fields[2])};
  std::from_chars(fields[0].data(), fields[0].data() + fields[0].size(), response.status);
  if (response.status < 200 || response.status > 599) {
    return Error(Errc::protocol_error, "the other node's response has no valid status");
  }
  return response;
}

}  // namespace

std::string Api::pack_request(const Request& request) const {
  return pack_fields(
      {request.method, request.path, request.query, authenticator_->delegate(*request.principal), request.body});
}

Response unpack_response(const Result<std::string>& bytes) {
  auto response = decode_response(bytes);
  return response ? *std::move(response) : error_response(response.error());
}

Task<Response> Api::forward(const Route* route, const Request* request) {
  Response response =
      unpack_response(co_await context_.forwarder->forward(pack_request(*request), request->method == "GET"));
  if (route->input == Input::page && response.status == 200 && Page::is_requested(*request) &&
      !response.body.contains("\"next_cursor\":")) {
    co_return error_response(
        Error(Errc::unsupported,
              "the volume manager runs an older release, which has no pages or filters; upgrade all nodes"));
  }
  co_return response;
}

Task<std::string> Api::answer_forwarded(std::string bytes) {
  const auto fields = unpack_fields(bytes, 5);
  auto principal = fields ? authenticator_->accept_delegation((*fields)[3]) : fields.error();
  Response response;
  if (principal) {
    const std::vector<std::string>& field = *fields;
    Request request{.method = field[0],
                    .path = field[1],
                    .query = field[2],
                    .authorization = "",
                    .body = field[4],
                    .forwarded = true,
                    .principal = *std::move(principal)};
    response = co_await handle(std::move(request));
  } else {
    response = error_response(principal.error());
  }
  co_return pack_fields({std::to_string(response.status), response.content_type, response.body});
}

}  // namespace cairn::admin
