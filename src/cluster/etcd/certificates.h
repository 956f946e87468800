// The certificates with which etcd's members and clients authenticate each other. One authority signs them all, and
// nothing else is trusted.
#pragma once

#include <string>

#include "base/status.h"

namespace cairn::cluster {

// Both in PEM.
struct Certificate {
  std::string certificate{};
  std::string key{};

  bool operator==(const Certificate&) const = default;
};

// Certificates are valid from 2000 on and do not expire: a wrong clock or a forgotten renewal must not stop a cluster.
Result<Certificate> make_authority();
// For both ends of a connection, at the IP address `host`. Errors: corrupt (the authority), invalid_argument.
Result<Certificate> issue_certificate(const Certificate& authority, const std::string& host);

}  // namespace cairn::cluster
