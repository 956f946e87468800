// DivergedReplicas: the replicas that this process has seen diverged. A replica reports that only while it runs, and
// after a restart only once it has met its leader. Meanwhile it would pass for one that is merely behind.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

class DivergedReplicas {
 public:
  // Learns from the survey's reports, and fills in Survey::diverged. A replica is forgotten when it is in sync or out
  // of the map, or its group has been recovered.
  void update(Survey& survey);

 private:
  void forget_resolved(const Survey& survey);

  std::map<std::pair<uint32_t, uint32_t>, uint64_t> seen_;  // by group and member: GroupEntry::recovered at that time
};

// The map remembers them, for all nodes and across restarts. None: it has the right ones.
std::optional<control::ClusterMap> record_divergence(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
