// Client keys. The key itself is in the response to its creation, and is stored nowhere.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "client_keys/key_store.h"
#include "file/client/file_client.h"

namespace cairn::admin {

class ClientKeyRoutes final : public RouteGroup {
 public:
  ClientKeyRoutes(file::FileClient* files, const WallClock& wall_clock) : files_(files), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_keys(const Call& call);
  JsonTask create_key(const Call& call);
  JsonTask resume_key(const Call& call);
  JsonTask remove_key(const Call& call);

  Result<client_keys::KeyStore> store_for(const Call& call) const;
  Task<Result<void>> find_ids(client_keys::KeyRecord& key, const Call& call);
  nlohmann::json key_json(const client_keys::KeyRecord& key, const client_keys::KeyStore& store) const;

  file::FileClient* files_;  // null: this node serves no files
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
