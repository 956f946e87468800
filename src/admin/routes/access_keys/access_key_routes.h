// Access keys of S3 clients. A secret leaves the node once, in the answer to its creation.
#pragma once

#include <nlohmann/json.hpp>
#include <string_view>
#include <vector>

#include "admin/message.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class AccessKeyRoutes final : public RouteGroup {
 public:
  AccessKeyRoutes(object::ObjectStore& objects, client::Client& client, const WallClock& wall_clock)
      : objects_(objects), client_(client), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask recall_key(const Call& call);
  JsonTask list_keys(const Call& call);
  JsonTask create_key(const Call& call);
  Task<Response> delete_key(const Call& call);

  object::ObjectStore& objects_;
  client::Client& client_;
  const WallClock& wall_clock_;
};

// The stored key, if it has this name and secret. Errors: not_found.
Task<Result<object::ObjectStore::AccessKey>> find_same_key(object::ObjectStore& objects, const Call& call,
                                                           object::ObjectStore::AccessKey key);
Result<void> check_access_key(std::string_view key);
// The administrator's, from the members "access_key", "secret_key", "note" and "valid_seconds". Not yet stored.
Result<object::ObjectStore::AccessKey> new_access_key(const WallClock& wall_clock, const Call& call,
                                                      const nlohmann::json& body);
// With the body's "policy". Returns the response, which has the secret.
JsonTask store_access_key(object::ObjectStore& objects, const Call& call, const nlohmann::json& body,
                          object::ObjectStore::AccessKey key);
// The response for a list of keys, with their last uses.
JsonTask page_of_keys(client::Client& client, const Call& call, Page page,
                      std::vector<object::ObjectStore::AccessKey> keys, int64_t now_unix_ns);

}  // namespace cairn::admin
