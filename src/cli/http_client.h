// One request to the admin API, and what its failure means to the user.
#pragma once

#include <sys/types.h>

#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "cli/outcome.h"
#include "system/http_client.h"

namespace cairn::cli {

struct HttpRequest {
  std::string method = "GET";
  std::string url;
  std::string bearer_token = "";
  std::string json_body = "";  // sent with its content type when not empty
  std::string user = "";       // for the node's log
  Duration timeout = seconds(60);
  std::string ca_file = "";  // empty: the system's CAs
  std::string pin = "";      // see pin_of_certificate(); replaces the verification of the issuer and the name
  std::string idempotency_key = "";
  std::optional<std::vector<uid_t>> node_users{};  // see Target
};

using system::HttpResponse;

// The code of a failure to verify the server, to which nothing has been sent then.
inline constexpr const char* kUntrusted = "untrusted_certificate";

// Any answer of a server is a response, whatever its status. Failures: unreachable (nobody answers, or too late),
// error. Answers beyond 64 MiB are refused.
std::expected<HttpResponse, Failure> send(const HttpRequest& request);

}  // namespace cairn::cli
