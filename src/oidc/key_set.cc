#include "oidc/key_set.h"

#include <cjose/jwk.h>
#include <cjose/jws.h>
#include <openssl/err.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace cairn::oidc {
namespace {

using nlohmann::json;

constexpr size_t kMaxSigningKeys = 100;
// 2048 and 8192 bits, in Base64.
constexpr size_t kMinModulusDigits = 342;
constexpr size_t kMaxModulusDigits = 1368;

using ImportedKey = std::unique_ptr<cjose_jwk_t, decltype(&cjose_jwk_release)>;

// Both clear OpenSSL's errors, which this thread's TLS connections would take for their own.
ImportedKey import_key(const std::string& jwk) {
  cjose_err problem{};
  ImportedKey key(cjose_jwk_import(jwk.data(), jwk.size(), &problem), &cjose_jwk_release);
  ERR_clear_error();
  return key;
}

// cjose refuses a key whose type doesn't fit the algorithm.
bool is_signed_with(const std::string& token, const std::string& jwk) {
  cjose_err problem{};
  const ImportedKey key = import_key(jwk);
  const std::unique_ptr<cjose_jws_t, decltype(&cjose_jws_release)> jws(
      cjose_jws_import(token.data(), token.size(), &problem), &cjose_jws_release);
  const bool matches = key && jws && cjose_jws_verify(jws.get(), key.get(), &problem);
  ERR_clear_error();
  return matches;
}

// Only the members that a verification needs. Empty: the key is of no use.
std::string public_jwk(const json& key) {
  const std::string type = text_claim(key, "kty");
  const size_t digits = text_claim(key, "n").size();
  const bool is_rsa = type == "RSA" && digits >= kMinModulusDigits && digits <= kMaxModulusDigits;
  if ((!is_rsa && type != "EC") || text_claim(key, "use") == "enc") return "";
  json jwk = {{"kty", type}};
  const auto copy = [&](const char* name) {
    const std::string value = text_claim(key, name);
    jwk[name] = value;
    return !value.empty() && !value.contains('\0');
  };
  const bool is_complete = is_rsa ? copy("n") && copy("e") : copy("crv") && copy("x") && copy("y");
  return is_complete ? jwk.dump() : "";
}

}  // namespace

Result<KeySet> KeySet::parse(std::string_view text) {
  const json document = parse_object(text);
  const json* const list = find_claim(document, "keys");
  if (list == nullptr || !list->is_array() || list->size() > kMaxSigningKeys)
    return Error(Errc::invalid_argument, R"(the signing keys must be a JWK set, {"keys": [...]}, of at most 100 keys)");
  KeySet set;
  for (const json& key : *list) {
    if (key.contains("d")) return Error(Errc::invalid_argument, "the JWK set has a private key; give only public ones");
    std::string jwk = public_jwk(key);
    if (!jwk.empty() && import_key(jwk))
      set.keys_.push_back({text_claim(key, "kid"), text_claim(key, "alg"), std::move(jwk)});
  }
  if (set.keys_.empty())
    return Error(Errc::invalid_argument, "the JWK set has no signing key of RSA with 2048 to 8192 bits, or of ECDSA");
  return set;
}

bool KeySet::has_signed(const Token& token) const {
  return std::ranges::any_of(keys_, [&](const Key& key) {
    if (!token.key_id.empty() && !key.id.empty() && key.id != token.key_id) return false;
    return (key.algorithm.empty() || key.algorithm == token.algorithm) && is_signed_with(token.text, key.jwk);
  });
}

}  // namespace cairn::oidc
