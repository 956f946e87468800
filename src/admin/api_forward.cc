// Requests on their way to another node, and its responses.
#include <charconv>
#include <utility>
#include <vector>

#include "admin/api_routes.h"
#include "admin/packed_fields.h"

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

std::string pack_request(const Request& request) {
  return pack_fields({request.method, request.path, request.query, request.authorization, request.body});
}

Response unpack_response(const Result<std::string>& bytes) {
  auto response = decode_response(bytes);
  return response ? *std::move(response) : error_response(response.error());
}

Task<Response> Api::forward(const Request* request) {
  co_return unpack_response(co_await context_.forwarder->forward(pack_request(*request), request->method == "GET"));
}

Task<std::string> Api::answer_forwarded(std::string bytes) {
  const auto fields = unpack_fields(bytes, 5);
  Response response;
  if (fields) {
    const std::vector<std::string>& field = *fields;
    Request request{.method = field[0],
                    .path = field[1],
                    .query = field[2],
                    .authorization = field[3],
                    .body = field[4],
                    .forwarded = true};
    response = co_await handle(std::move(request));
  } else {
    response = error_response(fields.error());
  }
  co_return pack_fields({std::to_string(response.status), response.content_type, response.body});
}

}  // namespace cairn::admin
