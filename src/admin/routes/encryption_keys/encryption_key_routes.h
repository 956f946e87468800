// The named keys of SSE-KMS. No response contains a key's bytes.
#pragma once

#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "object/object_store.h"

namespace cairn::admin {

class EncryptionKeyRoutes final : public RouteGroup {
 public:
  explicit EncryptionKeyRoutes(object::ObjectStore& objects) : objects_(objects) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_encryption_keys(const Call& call);
  JsonTask create_encryption_key(const Call& call);
  JsonTask rotate_encryption_key(const Call& call);
  JsonTask restrict_encryption_key(const Call& call);
  JsonTask delete_encryption_key(const Call& call);

  object::ObjectStore& objects_;
};

}  // namespace cairn::admin
