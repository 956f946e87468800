// LDAP directories. Settings are stored only after they have passed the test. No response has the bind password.
#pragma once

#include <string>
#include <vector>

#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "identity/records.h"
#include "ldap/service.h"

namespace cairn::admin {

// A directory's error as a response, in which `unauthenticated` would be about the caller's token.
Error failed_ldap_step(const Error& error);
// The members "user" and "password".
Result<ldap::Credentials> ldap_credentials_of(const nlohmann::json& body);

class LdapRoutes final : public RouteGroup {
 public:
  LdapRoutes(object::ObjectStore& objects, ldap::Service* service, ShareStore shares, const WallClock& wall_clock)
      : objects_(objects), service_(service), shares_(shares), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_directories(const Call& call);
  JsonTask create_directory(const Call& call);
  JsonTask show_directory(const Call& call);
  JsonTask update_directory(const Call& call);
  JsonTask delete_directory(const Call& call);
  JsonTask test_directory(const Call& call);
  JsonTask sync_directory(const Call& call);
  Task<Result<identity::ProviderPtr>> find_directory(const Call& call);

  object::ObjectStore& objects_;
  ldap::Service* service_;
  ShareStore shares_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
