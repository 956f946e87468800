// Reads a backup repository without a cluster. It writes nothing to the remote.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/requests/json_response.h"
#include "backup/repository/repository.h"
#include "remote/settings.h"

namespace cairn {
class Reactor;
}

namespace cairn::node {

struct OfflineRequest {
  std::string verb{};  // list, show, files, verify or extract
  remote::Settings settings{};
  backup::Repository::Options repository{};  // with a progress
  std::string backup{};
  std::string kind{};
  std::string name{};
  std::vector<std::string> paths{};
  std::string output{};
};

// Returns what `cairn --json backup VERB` prints.
admin::JsonTask read_offline(Reactor* reactor, const OfflineRequest* request);

}  // namespace cairn::node
