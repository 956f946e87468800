// Floating addresses.
#pragma once

#include <functional>
#include <utility>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "file/client/file_client.h"
#include "file/floating/address_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class AddressRoutes final : public RouteGroup {
 public:
  AddressRoutes(file::FileClient* files, const WallClock& wall_clock,
                std::function<Task<Result<void>>(Address)> check_floating_address)
      : files_(files), wall_clock_(wall_clock), check_floating_address_(std::move(check_floating_address)) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_addresses(const Call& call);
  JsonTask add_address(const Call& call);
  JsonTask remove_address(const Call& call);

  file::AddressStore address_store();

  file::FileClient* files_;
  const WallClock& wall_clock_;
  std::function<Task<Result<void>>(Address)> check_floating_address_;
};

}  // namespace cairn::admin
