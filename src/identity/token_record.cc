#include "identity/token_record.h"

#include "base/hex.h"
#include "base/sha256.h"
#include "control/sealed.h"

namespace cairn::identity {
namespace {

constexpr uint8_t kTokenType = 97;
constexpr uint8_t kTokenVersion = 1;

}  // namespace

bool TokenRecord::matches(std::string_view text) const { return equal_secret(hash, hash_of_token(text)); }

std::string hash_of_token(std::string_view text) { return to_hex(sha256(text)); }

std::string seal_token(std::string_view encoded) { return control::seal(kTokenType, kTokenVersion, encoded); }

Result<std::string_view> unseal_token(std::string_view sealed) {
  return control::unseal(kTokenType, kTokenVersion, "a token's record", sealed);
}

Error malformed_token() { return {Errc::corrupt, "a token's record: can't be parsed"}; }

}  // namespace cairn::identity
