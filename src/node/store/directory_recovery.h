// Finding a node on its devices, when its data directory is empty or older than they are. Everything here blocks.
//
// Two rules keep that safe. All devices of the node must be present: otherwise the node may still run elsewhere with
// the others, and those may have a newer map. And the newest record among them counts.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "node/config/command_line.h"
#include "node/devices/concurrently.h"
#include "node/devices/hung_disks.h"
#include "node/directory/data_directory.h"
#include "node/process/start_progress.h"
#include "node/store/node_record.h"

namespace cairn::node {

struct FoundNode {
  NodeRecord record;
  std::vector<KnownDevice> devices;
};

struct DiskMonitors {
  // All at once, so that the disks behind a hung controller take one timeout in all.
  StepResults probe(const std::vector<std::string>& paths) const;

  StartProgress& progress;
  HungDisks& hung_disks;
};

// Looks at `paths`, and then where the records say that the other devices were. `node` is zero if it isn't known. None:
// there is no self-contained device of it. Writes nothing. Errors: condition_failed (a rule is broken, unless
// `allow_missing`; the node was removed), and those of a device that can't be opened or read. It waits for a hung
// disk, unless `allow_missing`.
Result<std::optional<FoundNode>> find_node(DiskMonitors monitors, std::vector<std::string> paths, Id128 node,
                                           bool allow_missing);

// The last start of its node in which the device at `path` was used. 0: that is not the self-contained `device`.
uint64_t last_incarnation_at(const std::string& path, Id128 device);

// If the data directory has no node and the configured devices have one, gives the directory that node's identity and
// secrets. The start that follows takes the map from the devices. If it has a node, repairs what is corrupt there.
Result<void> recover_data_directory(const CommandLine& line, DiskMonitors monitors);

}  // namespace cairn::node
