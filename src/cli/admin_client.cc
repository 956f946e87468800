#include "cli/admin_client.h"

#include <fmt/format.h>

#include "base/blocking_backoff.h"
#include "cli/certificate_pin.h"
#include "cli/http_client.h"
#include "system/uri.h"
#include "upgrade/old_admin_texts.h"

namespace cairn::cli {
namespace {

Exit exit_of(long status) {
  switch (status) {
    case 401:
    case 403:
      return Exit::unauthorized;
    case 404:
      return Exit::not_found;
    case 409:
      return Exit::conflict;
    default:
      return Exit::error;
  }
}

// A node loads a renewed certificate within a second or two, and until then has another one than its file.
std::expected<HttpResponse, Failure> send_pinned(HttpRequest request, const std::string& certificate) {
  for (BlockingBackoff backoff({milliseconds(250)}, seconds(3));;) {
    TRY(const auto pin, pin_of_certificate(certificate));
    request.pin = pin;
    auto response = send(request);
    if (response || response.error().code != kUntrusted) return response;
    if (!backoff.wait()) {
      response.error().message +=
          fmt::format(" {}; if that file is new, see cairnd's log for why it was not loaded", certificate);
      return response;
    }
  }
}

std::expected<HttpResponse, Failure> send_to(const Target& target, HttpRequest request) {
  if (target.only_certificate) return send_pinned(std::move(request), target.certificate);
  request.ca_file = target.ca_file;
  auto response = send(request);
  if (response || response.error().code != kUntrusted || target.certificate.empty()) return response;
  // The endpoint may be another name of the data directory's node.
  request.pin = pin_of_certificate(target.certificate).value_or("");
  if (request.pin.empty()) return response;
  auto pinned = send(request);
  return pinned || pinned.error().code != kUntrusted ? pinned : response;
}

}  // namespace

AdminClient AdminClient::with_timeout(Duration timeout) const {
  AdminClient changed = *this;
  changed.timeout_ = timeout;
  return changed;
}

AdminClient AdminClient::with_token(std::string token) const {
  const auto locate = [inner = locate_, replacement = std::move(token)] {
    auto target = inner();
    if (target) target->token = replacement;
    return target;
  };
  return {locate, timeout_};
}

AdminClient::Answer AdminClient::get(std::string_view path) const {
  if (additions_.query.empty()) return call("GET", path, "");
  return call("GET", fmt::format("{}{}{}", path, path.contains('?') ? '&' : '?', additions_.query), "");
}

AdminClient::Answer AdminClient::post(std::string_view path, const nlohmann::json& body) const {
  nlohmann::json whole = body;
  if (!additions_.members.empty()) whole.update(additions_.members);
  return call("POST", path, whole.dump());
}

AdminClient::Answer AdminClient::call(std::string_view method, std::string_view path, std::string body) const {
  TRY(const auto target, locate_());
  TRY(const auto response, send_to(target, {.method = std::string(method),
                                            .url = target.endpoint + std::string(path),
                                            .bearer_token = target.token,
                                            .json_body = std::move(body),
                                            .user = target.user,
                                            .timeout = timeout_,
                                            .idempotency_key = additions_.idempotency_key,
                                            .node_users = target.node_users}));
  if (response.status == 400 && target.endpoint.starts_with("http://") &&
      response.body.starts_with("this port requires TLS")) {
    return Failure{Exit::usage, "protocol_error",
                   fmt::format("the node requires TLS: use the endpoint https://{}", target.endpoint.substr(7))};
  }
  auto answer = interpret(response.status, response.body);
  // The node says best what is wrong with a named token, and why it responds with 403.
  if (!answer && response.status == 401 && path != kLoginPath && !target.token.starts_with("cairn_")) {
    answer.error().message = target.token.empty()
                                 ? "no admin token: set CAIRN_TOKEN, or name the node's data directory with --data"
                                 : "the node refused the admin token: does CAIRN_TOKEN or --data belong to this node?";
  }
  return answer;
}

std::string reason_in(const nlohmann::json& object, std::string_view text) {
  const auto named = object.find("reason");
  if (named != object.end() && named->is_string()) return named->get<std::string>();
  return std::string(reason_name(upgrade::reason_of_admin_text(text)));
}

AdminClient::Answer interpret(long status, const std::string& body) {
  auto document = nlohmann::json::parse(body, nullptr, false);
  if (status >= 200 && status < 300) {
    if (document.is_object()) return document;
    return Failure{Exit::error, "protocol_error",
                   "the response is not from Cairn's admin API; is this the admin endpoint?"};
  }
  Failure failure{exit_of(status), "unknown", fmt::format("the server responded with HTTP status {}", status)};
  const auto error = document.is_object() ? document.find("error") : document.end();
  if (error == document.end() || !error->is_object()) {
    // Somebody else's 404 says nothing about our bucket.
    failure.exit = Exit::error;
    failure.code = "protocol_error";
    failure.message += "; is this the admin endpoint?";
    return failure;
  }
  if (const auto code = error->find("code"); code != error->end() && code->is_string()) failure.code = *code;
  if (const auto text = error->find("message"); text != error->end() && text->is_string()) failure.message = *text;
  failure.reason = reason_in(*error, failure.message);
  return failure;
}

std::string percent_encode(std::string_view text) { return system::uri_encode(text, false); }

}  // namespace cairn::cli
