// The authorization code flow with PKCE (OpenID Connect Core 1.0, section 3.1; RFC 7636).
//
// A node stores nothing until the code comes back. The browser's tab keeps the verifier, and the state, the nonce and
// the challenge are hashes of it, so a code is of use only to the tab that has asked for it.
#pragma once

#include <string>

#include "base/rng.h"
#include "base/time.h"
#include "oidc/issuer.h"

namespace cairn::oidc {

struct LoginStart {
  std::string url;
  std::string state;
  std::string verifier;
};
// Errors: unavailable.
Task<Result<LoginStart>> start_login(IssuerPtr issuer, std::string redirect_uri, Rng& rng);

struct LoginCode {
  std::string code{};
  std::string verifier{};
  std::string redirect_uri{};
  std::string issuer{};  // if the redirect has named one
};
// The verified ID token. Claims that it lacks come from the UserInfo endpoint. Errors: unauthenticated, unavailable.
Task<Result<Token>> redeem_code(IssuerPtr issuer, LoginCode login, const WallClock& wall_clock);

// Whether the server accepts the client's id and secret. After Issuer::load().
Task<Result<void>> check_client(IssuerPtr issuer, std::string redirect_uri);

}  // namespace cairn::oidc
