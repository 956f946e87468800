#include <algorithm>
#include <array>

#include "scenarios/backups/backup_scenario.h"
#include "scenarios/cluster/cluster_scenario.h"
#include "scenarios/coded/coded_scenario.h"
#include "scenarios/combined/combined_scenario.h"
#include "scenarios/engine/engine_scenario.h"
#include "scenarios/files/file_scenario.h"
#include "scenarios/gateway/gateway_scenario.h"
#include "scenarios/group/group_scenario.h"
#include "scenarios/guests/writer_scenario.h"
#include "scenarios/kv/kv_scenario.h"
#include "scenarios/node/node_scenario.h"
#include "scenarios/operator/operator_scenario.h"
#include "scenarios/replica/replica_scenario.h"
#include "scenarios/replication/replication_scenario.h"
#include "scenarios/scenario.h"
#include "scenarios/srpc/srpc_scenario.h"
#include "scenarios/versions/version_scenario.h"
#include "scenarios/volumes/volume_scenario.h"

namespace cairn::scenarios {
namespace {

constexpr std::array kScenarios = {
    Scenario{"engine", "a shard through crashes, torn and lost writes, errors, rot, a full disk", &run_engine_scenario},
    Scenario{"node", "a whole storage node with its object store, through crashes and stops", &run_node_scenario},
    Scenario{"srpc", "channels and servers on a network that delays, drops and cuts", &run_srpc_scenario},
    Scenario{"group", "clients that write parts of each other's pages, and count together, through crashes",
             &run_group_scenario},
    Scenario{"replica", "three machines with replicas of the same groups: killed, cut off, without power, overtaken",
             &run_replica_scenario},
    Scenario{"cluster", "three to nine nodes with volumes and objects, through every fault; checks linearizability",
             &run_cluster_scenario},
    Scenario{"versions", "object versions, locks, lifecycle rules and events on a cluster, through its faults",
             &run_version_scenario},
    Scenario{"replication",
             "a bucket that replicates to a faulty remote and is pulled back, through a cluster's faults",
             &run_replication_scenario},
    Scenario{"files", "a file system with snapshots and locks on a cluster, through its faults", &run_file_scenario},
    Scenario{"writers", "hypervisors that compete for a volume, while guests, daemons and nodes hang and restart",
             &run_writer_scenario},
    Scenario{"gateway", "hosts that reach a volume by two gateways, which are cut off, stand still and come back",
             &run_gateway_scenario},
    Scenario{"volumes", "multipath hosts, snapshots and preempts on a cluster whose volume manager fails",
             &run_volume_scenario},
    Scenario{"combined", "all services, pools and splits at once, under partial faults; checks progress too",
             &run_combined_scenario},
    Scenario{"coded", "erasure-coded pools and conversions that lose two disks or nodes at any moment",
             &run_coded_scenario},
    Scenario{"operator", "an operator who follows health and types commands during faults, with any code and domain",
             &run_operator_scenario},
    Scenario{"backups", "backups, restores and pruning through failovers, rollbacks and a faulty remote",
             &run_backup_scenario},
    Scenario{"kv", "the key-value machine over a store that forgets what was not flushed", &run_kv_scenario},
};

}  // namespace

std::span<const Scenario> all_scenarios() { return kScenarios; }

const Scenario* find_scenario(std::string_view name) {
  const auto* found = std::ranges::find(kScenarios, name, &Scenario::name);
  return found == kScenarios.end() ? nullptr : found;
}

}  // namespace cairn::scenarios
