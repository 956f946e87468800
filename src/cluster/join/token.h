// Join tokens, and the exchange by which a token is traded for the cluster's secrets.
//
//   guest key = HMAC(cluster key, "guest")        opens the SRPC port, for cluster_join only
//   secret    = HMAC(cluster key, "token" expiry)
//
//   joiner ── expiry, nonce, HMAC(secret, "request" nonce) ──▶ any node
//          ◀── AES-256-GCM of the secrets under HMAC(secret, "reply" nonce)
//
// Nodes keep no list of tokens: each derives the secret from the expiry, which therefore can't be changed. An
// eavesdropper learns nothing, and an expired token is worth nothing.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/rng.h"
#include "base/status.h"
#include "cluster/join/secrets.h"
#include "cluster/methods.h"
#include "control/cluster_map.h"
#include "srpc/key_ring.h"

namespace cairn::cluster {

srpc::SharedKey guest_key_of(const srpc::SharedKey& cluster_key);

struct JoinToken {
  static constexpr size_t kMaxAddresses = 4;
  static constexpr size_t kMaxTextBytes = 4096;

  Id128 cluster;
  std::vector<std::string> addresses;  // of SRPC ports
  srpc::SharedKey guest_key;
  srpc::SharedKey secret;
  uint64_t expires_unix_s = 0;
  uint64_t key_generation = 0;  // as in Secrets
  bool renews = false;          // not part of the text: its holder is a member that has missed a rotation

  static JoinToken issue(const srpc::SharedKey& cluster_key, Id128 cluster, std::vector<std::string> addresses,
                         uint64_t expires_unix_s);
  // One word that needs no quoting in a shell.
  std::string to_string() const;
  // Finds the token in `text`, which may be all that `cairn cluster token` printed. Errors: invalid_argument.
  static Result<JoinToken> parse(std::string_view text);

  methods::JoinRequest request(Rng& rng) const;
};

struct Invitation {
  Secrets secrets;
  control::ClusterMap map;  // of a large map, only the nodes arrive
};

// AES-256-GCM under a key that is derived from `secret` and `nonce`.
Result<std::string> encrypt_secrets(std::string_view plain, const srpc::SharedKey& secret, const Id128& nonce,
                                    Rng& rng);
// None: they were encrypted under another key, or have been altered.
std::optional<std::string> decrypt_secrets(std::string_view sealed, const srpc::SharedKey& secret, const Id128& nonce);

// On a node of the cluster: the token's secret. Errors: permission_denied (wrong, or expired).
Result<srpc::SharedKey> check_request(const methods::JoinRequest& request,
                                      std::span<const srpc::SharedKey> cluster_keys, uint64_t now_unix_s);
Result<std::string> seal_invitation(const Invitation& invitation, const srpc::SharedKey& secret, const Id128& nonce,
                                    Rng& rng);
// Errors: corrupt, unsupported.
Result<Invitation> open_invitation(std::string_view sealed, const srpc::SharedKey& secret, const Id128& nonce);

}  // namespace cairn::cluster
