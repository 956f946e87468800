#include "csi/controller/admin_connection.h"

#include <fmt/core.h>

#include <nlohmann/json.hpp>

#include "cli/admin_client.h"
#include "cli/http_client.h"
#include "csi/common/text.h"

namespace cairn::csi {
namespace {

// A change may wait 15 s for a quorum, and 10 s for writes in flight.
constexpr Duration kAdminTimeout = seconds(30);

// Whatever else fails may have taken effect. The sidecars repeat a call after UNAVAILABLE until they know, whereas they
// could forget a volume after INTERNAL.
Errc errc_of_failure(const cli::Failure& failure) {
  for (const Errc code : {Errc::invalid_argument, Errc::not_found, Errc::already_exists, Errc::condition_failed,
                          Errc::no_space, Errc::permission_denied, Errc::unauthenticated}) {
    if (failure.code == errc_name(code)) return code;
  }
  // That is a limit on a count, such as of snapshots or exports.
  return failure.code == errc_name(Errc::too_large) ? Errc::no_space : Errc::unavailable;
}

Result<nlohmann::json> send_to_node(const cli::HttpRequest& request) {
  const auto response = cli::send(request);
  if (!response) {
    const cli::Failure& failure = response.error();
    return Error(Errc::unavailable, failure.cause.empty() ? failure.message : failure.cause);
  }
  if (response->status == 400 && response->body.starts_with("this port requires TLS"))
    return Error(Errc::unavailable, fmt::format("{} requires TLS: use https:// in the endpoint", request.url));
  auto answer = cli::interpret(response->status, response->body);
  if (!answer) return Error(errc_of_failure(answer.error()), answer.error().message);
  return *std::move(answer);
}

}  // namespace

Result<nlohmann::json> AdminConnection::get(const std::string& path) { return call("GET", path, ""); }

Result<nlohmann::json> AdminConnection::post(const std::string& path, const nlohmann::json& body) {
  return call("POST", path, body.dump());
}

Result<nlohmann::json> AdminConnection::remove(const std::string& path) { return call("DELETE", path, ""); }

Result<nlohmann::json> AdminConnection::call(const char* method, const std::string& path, const std::string& body) {
  cli::HttpRequest request{
      .method = method, .url = "", .json_body = body, .timeout = kAdminTimeout, .ca_file = options_.ca_file};
  TRY(request.bearer_token, read_secret(options_.token_file));
  const size_t first = preferred_;
  std::string problems;
  Errc failure = Errc::unauthenticated;
  for (size_t attempt = 0; attempt < options_.endpoints.size(); ++attempt) {
    const size_t index = (first + attempt) % options_.endpoints.size();
    request.url = options_.endpoints[index] + path;
    Result<nlohmann::json> answer = send_to_node(request);
    // A reinstalled node does not know the token.
    if (answer.code() != Errc::unavailable && answer.code() != Errc::unauthenticated) {
      preferred_ = index;
      return answer;
    }
    // An unreachable endpoint may have carried out the request.
    if (answer.code() == Errc::unavailable) failure = Errc::unavailable;
    problems += (problems.empty() ? "" : "; ") + answer.error().message();
  }
  return Error(failure, failure == Errc::unavailable ? "Cairn's admin API is unavailable: " + problems : problems);
}

}  // namespace cairn::csi
