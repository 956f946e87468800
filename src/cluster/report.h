// NodeReport: the state of a node's shards and replicas, as the controller and `cairn health` get it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/alarms.h"
#include "base/status.h"
#include "base/time.h"
#include "cluster/links/link_fault.h"
#include "control/cluster_map.h"
#include "control/group_usage.h"
#include "raft/members.h"

namespace cairn::replica {
class Group;
struct KeptCopy;
}  // namespace cairn::replica

namespace cairn::cluster {

// The codes of the alarms that name a device.
inline constexpr const char* kWipeAlarm = health_code::kDeviceWiped;
inline constexpr const char* kRollbackAlarm = health_code::kRolledBack;
inline constexpr const char* kMetadataAlarm = health_code::kMetadataCorrupt;
// This one names all devices of one disk, separated by commas.
inline constexpr const char* kSharedDiskAlarm = health_code::kDiskShared;

struct ShardReport {
  control::ReplicaEntry place{};
  uint64_t total_bytes = 0;
  uint64_t used_bytes = 0;
  uint64_t reserve_bytes = 0;
  uint64_t damaged_pages = 0;
  std::string problem{};  // why it takes no writes, or ""
  Duration failed_for{};
  bool hangs = false;       // the problem is that requests do not complete
  Duration slow_latency{};  // of its device, if that is far above the other nodes'
  bool rotational = false;
  bool corrupt = false;  // the problem is corruption

  uint64_t free_bytes() const { return total_bytes - std::min(total_bytes, used_bytes + reserve_bytes); }
  bool operator==(const ShardReport&) const = default;
};

// What a recovery must know of a replica.
struct LogReport {
  using Position = std::pair<uint64_t, uint64_t>;  // term and index

  Position last{};
  Position vote_floor{};
  raft::Members members{};          // the last in its log
  uint32_t last_hash = UINT32_MAX;  // as far as it has applied splits
  bool has_leader = false;
  bool copying = false;
  bool abstains = false;
  bool diverged = false;
  bool has_all_keys = false;  // of a copy: some may be old, but no range is missing
  bool lacks_keys = false;    // a copy is blocked by the leader's corrupt keys; a whole replica has suspect ones
  uint32_t leaders_lacking_keys = 0;

  bool operator==(const LogReport&) const = default;
};

// From the owner of a position in a coded pool.
struct FragmentReport {
  uint64_t placed = 0;   // GroupEntry::placed, as the owner knows it
  bool checking = true;  // it can't tell yet whether it has all its fragments
  bool behind = false;   // it lacks some
  // A bit for each other position that has yet to be told: that it has missed writes, or that it may have.
  uint32_t lacking_positions = 0;
  uint32_t unchecked_positions = 0;
  std::string obstacle{};  // why its last repair failed, or ""
  // If not 0, it is checking only because so many other positions have forgotten what they had to tell it.
  uint32_t doubts = 0;

  bool operator==(const FragmentReport&) const = default;
};

struct ReplicaReport {
  uint32_t group = 0;
  uint32_t member = 0;  // 0: the group is not replicated
  uint64_t bytes = 0;
  std::string problem{};  // why it takes no part, or ""
  Duration failed_for{};
  bool leads = false;
  // The rest is known by leaders only.
  uint64_t term = 0;
  bool membership_committed = false;
  std::vector<uint32_t> voters{};
  std::vector<uint32_t> in_sync{};  // members that answer and have nearly all of the log
  // None: it has failed, or is a whole replica that leads or hears from its leader.
  std::optional<LogReport> log{};
  std::optional<FragmentReport> fragments{};
  bool corrupt = false;  // it has pages that are not repaired yet
  // From a leader whose voters are changing: an election may still need a quorum of these.
  std::vector<uint32_t> earlier_voters{};
  control::GroupUsage usage{};  // from a leader

  bool operator==(const ReplicaReport&) const = default;
};

ReplicaReport report_of(const replica::Group& group);

// A copy that the map has dropped, and that its node keeps until the remaining one is verified.
struct DroppedReport {
  uint32_t group = 0;
  control::ReplicaEntry place{};
  std::string obstacle{};  // why the verification keeps failing, or ""
  // If a recovery can restart the group from it.
  uint32_t member = 0;
  std::optional<LogReport> log{};

  bool operator==(const DroppedReport&) const = default;
};

DroppedReport report_of(const replica::KeptCopy& copy);

struct NodeReport {
  uint64_t epoch = 0;  // of the map that all its reactors had when the report was begun
  std::vector<ShardReport> shards{};
  std::vector<ReplicaReport> replicas{};
  // Of the copies to this node since it last had none to make.
  uint64_t copied_bytes = 0;
  Duration copying_for{};
  bool etcd_failing = false;  // its member has just ended unasked, or can't join
  // Why hosts can't use the node's volumes, or "". Not pending: it waits for the operator.
  std::string volume_problem{};
  bool volumes_pending = false;
  std::string full_directory{};  // the data directory, if its file system is nearly full
  bool demoted = false;
  std::vector<LinkFault> link_faults{};
  std::vector<Id128> heard_from{};  // see LinkWatch
  std::string not_serving{};        // why requests through it fail, or ""
  // Its release, and the highest cluster format that this knows.
  std::string version{};
  uint32_t format = 0;
  std::vector<std::string> old_clients{};  // see replica::OldClients
  std::vector<Alarm> alarms{};
  std::vector<DroppedReport> dropped{};
  std::vector<Id128> unheard{};  // see Witness::unheard()
  // From the manager of narrow volumes: a map of this epoch has the widths of its catalog. UINT64_MAX: none has yet.
  uint64_t widths_epoch = 0;

  bool operator==(const NodeReport&) const = default;

  // Null: there is none.
  const Alarm* find_alarm(std::string_view code, const Id128& device) const;

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<NodeReport> decode(std::string_view bytes);
};

}  // namespace cairn::cluster
