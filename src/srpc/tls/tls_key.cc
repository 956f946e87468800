#include "srpc/tls/tls_key.h"

#include <span>
#include <string_view>

#include "base/assert.h"
#include "base/hex.h"
#include "srpc/client_key.h"

namespace cairn::srpc::tls {
namespace {

// Beside those of handshake.cc; none is the beginning of another one.
constexpr std::string_view kSecretLabel = "srpc 1 tls secret";
constexpr std::string_view kIdentityLabel = "srpc 1 tls identity";
constexpr size_t kIdentityBytes = 8;

PreSharedKey pre_shared(const SharedKey& key) {
  Sha256 secret = tls_secret(key);
  PreSharedKey made{.identity = tls_identity(key), .secret = {secret.begin(), secret.end()}};
  wipe(secret);
  return made;
}

}  // namespace

Sha256 tls_secret(const SharedKey& key) { return hmac_sha256(key.bytes(), kSecretLabel); }

std::string tls_identity(const SharedKey& key) {
  const Sha256 whole = hmac_sha256(key.bytes(), kIdentityLabel);
  return "srpc1:" + to_hex(std::span(whole).first(kIdentityBytes));
}

PreSharedKey TlsKeys::proving() const {
  ASSERT(false);
  return {};
}

PreSharedKey ClusterKeys::proving() const {
  return pre_shared(ring_.client() != nullptr ? client_tls_key() : ring_.proving());
}

std::optional<PreSharedKey> ClusterKeys::find(std::string_view identity) const {
  for (const SharedKey& key : ring_.accepted()) {
    if (identity == tls_identity(key)) return pre_shared(key);
  }
  if (const auto& key = ring_.guest(); key && identity == tls_identity(*key)) return pre_shared(*key);
  if (ring_.allows_client_tls() && identity == tls_identity(client_tls_key())) return pre_shared(client_tls_key());
  return std::nullopt;
}

}  // namespace cairn::srpc::tls
