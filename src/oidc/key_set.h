// KeySet: the public keys with which an issuer signs (RFC 7517).
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "oidc/token.h"

namespace cairn::oidc {

class KeySet {
 public:
  // Skips keys of other types and uses. Errors: invalid_argument, if none is left.
  static Result<KeySet> parse(std::string_view text);

  // Keys and URLs in the token's own header count for nothing.
  bool has_signed(const Token& token) const;
  size_t size() const { return keys_.size(); }

 private:
  struct Key {
    std::string id;
    std::string algorithm;  // empty: any of its type
    std::string jwk;
  };

  std::vector<Key> keys_;
};

}  // namespace cairn::oidc
