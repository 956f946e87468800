// What a pool's groups hold, whatever the system group names. A bucket or file system that was removed while it was
// unavailable gets its name back, and must not do so in a pool that has been removed or reused.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "control/placement.h"
#include "file/client/file_client.h"

namespace cairn::admin {

struct PoolContents {
  std::vector<std::string> users{};  // "bucket NAME" and "file system NAME", unless they are empty
  std::set<engine::GroupId> unavailable{};

  static Task<Result<PoolContents>> find(file::FileClient& files, control::PoolId pool);
};

}  // namespace cairn::admin
