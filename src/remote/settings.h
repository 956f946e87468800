// How to reach a remote: a bucket of an S3 server.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::remote {

struct Settings {
  std::string name{};    // appears in errors; a node's clients with the same name share the rate limit
  std::string url{};     // http[s]://HOST[:PORT]/BUCKET[/PREFIX]
  std::string region{};  // empty: us-east-1, or the one that the server asks for
  std::string access_key{};
  std::string secret_key{};
  std::string ca_certificate{};         // PEM; empty: the system's trust store
  std::string proxy{};                  // URL, possibly with a password; empty: none, whatever the environment says
  uint64_t rate_limit_bytes_per_s = 0;  // for each node, uploads and downloads together; 0: none

  bool operator==(const Settings&) const = default;
};

struct Location {
  bool tls = false;
  std::string host{};  // in lower case, with the port unless that is the default
  std::string bucket{};
  std::string prefix{};  // empty, or ends with "/"

  bool operator==(const Location&) const = default;
};

// 1 to 63 letters, digits, ".", "-" or "_", starting with a letter or digit: the rule for remotes, buckets and regions.
bool is_valid_name(std::string_view name);

// Errors of these three: invalid_argument.
Result<Location> parse_url(std::string_view url);
// Checks everything except the name.
Result<void> validate(const Settings& settings);

}  // namespace cairn::remote
