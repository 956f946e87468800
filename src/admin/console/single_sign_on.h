// SingleSignOn: the console's logins through OpenID Connect providers.
//
// The provider redirects to the page, which posts the code. So no request from another site needs to be accepted.
#pragma once

#include <string>

#include "admin/message.h"
#include "base/rng.h"
#include "base/time.h"
#include "oidc/federation.h"

namespace cairn::admin {

class SingleSignOn {
 public:
  // All outlive it.
  SingleSignOn(oidc::Federation& federation, const Clock& clock, const WallClock& wall_clock, Rng& rng)
      : federation_(federation), clock_(clock), wall_clock_(wall_clock), rng_(rng) {}

  // {"providers": [NAME, ...]}
  Task<Result<Response>> list();
  // From {"provider", "redirect_uri"} to {"url", "state", "verifier"}.
  Task<Result<Response>> start(const Request* call);
  // From {"provider", "redirect_uri", "verifier", "code", "iss"} to a login token.
  Task<Result<std::string>> finish(const Request* call);

 private:
  object::CallContext call_context() const { return {.deadline = clock_.now() + seconds(15)}; }
  Task<Result<oidc::Federation::Source>> find(std::string name);

  oidc::Federation& federation_;
  const Clock& clock_;
  const WallClock& wall_clock_;
  Rng& rng_;
};

}  // namespace cairn::admin
