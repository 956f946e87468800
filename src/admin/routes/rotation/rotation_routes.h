// The rotation of the cluster's secrets.
#pragma once

#include <vector>

#include "admin/key_rotator.h"
#include "admin/requests/json_response.h"
#include "admin/routing/route.h"

namespace cairn::admin {

class RotationRoutes final : public RouteGroup {
 public:
  RotationRoutes(KeyRotator* rotator, object::ObjectStore& objects) : rotator_(rotator), objects_(objects) {}

  std::vector<Route> routes() override;

 private:
  JsonTask rotate_keys(const Call& call);

  KeyRotator* rotator_;
  object::ObjectStore& objects_;
};

}  // namespace cairn::admin
