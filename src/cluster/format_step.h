// The format step, `cairn cluster upgrade`: whether the cluster can move to the latest format, and the change itself.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "cluster/survey.h"
#include "upgrade/formats.h"

namespace cairn::cluster {

struct Formats {
  struct Release {
    std::string version{};
    uint32_t format = 0;  // the highest that it knows
  };
  uint32_t current = upgrade::kPreviousFormat;
  std::map<Id128, Release> releases{};  // of the nodes that respond
  // By name.
  std::vector<std::string> old_nodes{};
  std::vector<std::string> silent_nodes{};
  // Hosts that run gateway processes, mounts or tools of an older release.
  std::vector<std::string> old_clients{};

  bool is_latest() const { return current >= upgrade::kLatestFormat; }
};

Formats formats_of(const Survey& survey);

// `force`: in spite of old clients. Errors: condition_failed, naming all that is in the way.
Result<void> check_format_step(const Formats& formats, bool force);
// A MapChange. Errors: busy (the map has a node that was not checked).
Result<void> take_format_step(control::ClusterMap& map, const Formats& checked);

}  // namespace cairn::cluster
