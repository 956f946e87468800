// OpenID Connect providers, and the tokens that users trust.
#pragma once

#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "oidc/federation.h"

namespace cairn::admin {

class OidcRoutes final : public RouteGroup {
 public:
  OidcRoutes(object::ObjectStore& objects, oidc::Federation* federation, const WallClock& wall_clock)
      : objects_(objects), federation_(federation), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_providers(const Call& call);
  JsonTask show_provider(const Call& call);
  JsonTask create_provider(const Call& call);
  Task<Result<void>> check_new_client(const Call& call, const nlohmann::json& body);
  JsonTask update_provider(const Call& call);
  JsonTask delete_provider(const Call& call);
  JsonTask test_provider(const Call& call);
  JsonTask add_trust(const Call& call) { return change_trust(call, true); }
  JsonTask remove_trust(const Call& call) { return change_trust(call, false); }
  JsonTask change_trust(const Call& call, bool adds);

  object::ObjectStore& objects_;
  oidc::Federation* federation_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
