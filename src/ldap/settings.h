// The settings of a directory, which identity::Provider::settings stores as JSON.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::ldap {

struct ServerUrl {
  std::string host;
  int port;
  bool needs_start_tls;

  // Errors: invalid_argument.
  static Result<ServerUrl> parse(const std::string& url);
};

struct Settings {
  std::vector<std::string> urls{};  // of equivalent servers, in the order in which they are tried
  bool active_directory = false;
  std::string ca_pem{};  // empty: the machine's authorities
  std::string bind_dn{};
  std::string password{};
  std::string base_dn{};
  std::string group_base_dn{};  // empty: base_dn
  std::string user_filter{};
  std::string group_filter{};
  std::string name_attribute{};
  int64_t refresh_seconds = 120;

  // With the password.
  nlohmann::json to_json() const;
  // Sets the members that `changes` has, fills in defaults, and checks the result. Errors: invalid_argument.
  Result<void> apply(const nlohmann::json& changes);
  static Result<Settings> decode(std::string_view stored);
};

}  // namespace cairn::ldap
