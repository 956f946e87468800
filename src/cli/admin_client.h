// Calls to the admin API of one node.
#pragma once

#include <expected>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "base/time.h"
#include "cli/node_location.h"
#include "cli/outcome.h"

namespace cairn::cli {

// It takes a password instead of a token.
inline constexpr std::string_view kLoginPath = "/console/token";

// What the options of request_options.h add to a command's requests.
struct RequestAdditions {
  std::string query;                                  // of a GET, encoded
  nlohmann::json members = nlohmann::json::object();  // of a POST
  std::string idempotency_key;
};

class AdminClient {
 public:
  // `locate` is asked for each call, so that a command that waits finds a node that is still starting.
  using Locate = std::function<std::expected<Target, Failure>()>;
  AdminClient(Locate locate, Duration timeout) : locate_(std::move(locate)), timeout_(timeout) {}

  // "": there is no node.
  std::string endpoint() const { return locate_().value_or(Target{}).endpoint; }

  AdminClient with_timeout(Duration timeout) const;
  AdminClient with_token(std::string token) const;
  void add_to_requests(RequestAdditions additions) { additions_ = std::move(additions); }

  using Answer = std::expected<nlohmann::json, Failure>;
  Answer get(std::string_view path) const;
  Answer post(std::string_view path, const nlohmann::json& body) const;
  Answer remove(std::string_view path) const { return call("DELETE", path, ""); }

 private:
  Answer call(std::string_view method, std::string_view path, std::string body) const;

  Locate locate_;
  Duration timeout_;
  RequestAdditions additions_;
};

// What an answer of the API means: its body, or the failure that it names.
AdminClient::Answer interpret(long status, const std::string& body);
// The reason of an error, or of a status with a problem. `text` is its message.
std::string reason_in(const nlohmann::json& object, std::string_view text);
// For a path's segment: everything but letters, digits, '-', '_', '.' and '~' as %XX.
std::string percent_encode(std::string_view text);

}  // namespace cairn::cli
