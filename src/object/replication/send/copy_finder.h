// CopyFinder: finds a version's copies among those that the remote lists for its key.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "object/replication/context.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {

// For one key. It outlasts listings, or each version would cost a request for every other one of its size.
class CopyFinder {
 public:
  // The one that a pull would take comes last.
  Task<Result<std::vector<const RemoteVersion*>>> find(const ReplicationLink* link, RemoteKey* listed,
                                                       const ObjectInfo* info);

 private:
  std::map<std::pair<uint64_t, std::string>, uint64_t> sequences_;  // of the origins, by fingerprint and ETag
};

}  // namespace cairn::object
