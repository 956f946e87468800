// NodeView: what the admin API asks of the node it runs in. The node implements it by asking its reactors; tests have a
// fake.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "admin/device_hardware.h"
#include "base/id.h"
#include "base/status.h"
#include "block/volume_manager.h"
#include "cluster/links/link_status.h"
#include "cluster/operations.h"
#include "object/fragment_salvage.h"
#include "object/lost_objects.h"
#include "object/sweep.h"
#include "reactor/task.h"

namespace cairn::smb {
class Server;
}

namespace cairn::admin {

struct ReactorStatus {
  uint32_t id = 0;
  std::string mode;         // "performance", "economy", "automatic"
  double busy_share = 0;    // of the time since start: doing work
  double asleep_share = 0;  // waiting in the kernel; what is left was spent polling
  uint64_t arena_bytes = 0;
  uint64_t arena_free_bytes = 0;
};

struct ShardStatus {
  uint32_t id = 0;
  uint32_t reactor = 0;
  uint64_t total_bytes = 0;
  uint64_t used_bytes = 0;
  uint64_t freeing_bytes = 0;
  uint64_t reserve_bytes = 0;
  uint64_t damaged_pages = 0;  // known ones
  std::string health;          // "ok", or why not
};

// Groups that still have to leave a device, and how far that is.
struct DrainStatus {
  uint64_t left_bytes = 0;    // in groups that are still on the device
  uint64_t eta_seconds = 0;   // at the speed so far; 0: not known yet, or nothing left
  std::string problem;        // why it doesn't go on, or ""
  bool awaits_audit = false;  // the problem is only that dropped copies can't be verified
};

// A device's chunk maps, indexes and small objects.
struct DeviceStoreStatus {
  std::string location{};      // "device" or "moving"; "" for a missing device
  uint64_t used_bytes = 0;     // on the device
  uint64_t reserve_bytes = 0;  // kept there for flushes and compactions
  bool full = false;
  bool has_key_copy = false;  // an up-to-date one, in the data directory
  // While it moves.
  uint64_t total_bytes = 0;
  uint64_t left_bytes = 0;
  std::string problem{};  // why the move or the key copy doesn't go on, or ""
};

struct DeviceStatus {
  Id128 id;
  std::string path;
  uint64_t size_bytes = 0;
  std::string state;      // "active", "draining", "missing"
  std::string missing{};  // why it can't be used, or ""
  std::string slow{};     // why it counts as slow, or ""
  double read_us = 0;     // moving means
  double flush_us = 0;
  uint32_t groups = 0;
  DrainStatus drain{};
  DeviceStoreStatus store{};
  std::vector<ShardStatus> shards{};
  std::string device_class{};
  std::optional<DeviceHardware> hardware{};  // none for a file
  std::optional<bool> encrypted{};           // by dm-crypt; none while it is missing
};

struct DeviceAdded {
  Id128 id;
  uint32_t shards = 0;
  std::string warning;  // or ""
};

struct SalvageStatus {
  std::string path{};  // empty: none has begun since the node started
  bool running = false;
  uint32_t shards = 0;
  uint32_t done_shards = 0;
  object::SalvageCounts counts{};
  std::string problem{};  // why it is incomplete, or ""
  Reason reason{};        // of the problem
};

// Of a whole device. `failed` also if it was not attempted.
enum class DeviceErasure : uint8_t { failed, running, done };

struct DeviceRemoved {
  bool blank = false;        // it was there, and nothing is on it now
  uint32_t lost_groups = 0;  // that began anew without their data
  DeviceErasure erasure = DeviceErasure::failed;
};

struct DeviceCheck {
  Id128 id;
  std::string path;
  uint64_t read_us = 0;  // medians of a few
  uint64_t flushed_write_us = 0;
  uint64_t slowest_us = 0;
  std::vector<std::string> problems{};
  size_t latency_problems = 0;  // The last ones of `problems` say only that the device is slow.
};

struct GroupStatus {
  uint32_t id = 0;
  Id128 device;
  uint32_t shard = 0;
  uint64_t last_index = 0;
  uint64_t applied_index = 0;
  std::string role;    // "leader", "follower", "stopped"
  std::string health;  // "ok", or why not
};

// Indexes and small objects.
struct StoreStatus {
  uint64_t disk_bytes = 0;   // on the devices and in the data directory
  bool nearly_full = false;  // the file system of the data directory
  bool full = false;
  uint64_t available_bytes = 0;
  std::string directory{};
  std::vector<std::string> corruption{};
};

struct GatewayStatus {
  std::string service;
  std::string address;
};

struct NodeStatus {
  Id128 cluster_id;
  Id128 node_id;
  uint64_t uptime_seconds = 0;
  cluster::Health cluster;
  StoreStatus store;
  std::vector<ReactorStatus> reactors;
  std::vector<DeviceStatus> devices;
  std::vector<GroupStatus> groups;
  std::vector<GatewayStatus> gateways;
  std::vector<cluster::LinkStatus> links;
  std::string network_encryption = "off";  // or "tcp", "all"
};

struct ConfigRow {
  std::string name;
  std::string value;
  std::string default_value;
  std::string origin;
  std::string type;
  std::string help;
};

// Of all shards together; the pass of each goes on by itself.
struct ScrubReport {
  bool asked = false;   // a pass that somebody has asked for is under way somewhere
  uint64_t passes = 0;  // that every shard has completed
  uint64_t checked_bytes = 0;
  uint64_t total_bytes = 0;
  uint64_t seconds_left = 0;
  uint64_t damaged_pages = 0;
  uint64_t repaired_pages = 0;  // since the start
  struct Chunk {
    uint32_t shard = 0;
    std::string id;
    std::vector<uint32_t> pages;
  };
  std::vector<Chunk> damaged;                 // the first ones
  uint64_t metadata_bytes = 0;                // verified in the current or last pass
  std::vector<std::string> damaged_metadata;  // files, each with its device
  uint64_t parity_mismatches = 0;             // found since the last requested pass began, or still on record
  std::string parity_incomplete{};            // why that pass left parity unchecked, if it did
  uint64_t parity_groups_left = 0;            // that the requested pass has yet to check
  uint64_t missing_shards = 0;                // which no pass can read
};

class NodeView {
 public:
  virtual ~NodeView() = default;

  virtual Task<Result<NodeStatus>> status() = 0;
  virtual std::vector<ConfigRow> config() const = 0;
  // Prometheus text of all reactors.
  virtual std::string metrics() = 0;
  // Errc::ok when the node serves; else why not.
  virtual Result<void> ready() const = 0;
  virtual Task<Result<void>> checkpoint() = 0;
  // Resumes expiry after a jump of the clock. Returns the jump; zero if there was none.
  virtual Task<Result<Duration>> accept_clock() = 0;
  virtual Task<Result<object::OrphanReport>> check_orphans(bool deletes, CancelToken cancel) = 0;
  virtual Task<Result<object::LostReport>> find_lost(CancelToken cancel) = 0;
  // The chunks of volumes and files that have a known corrupt page on any node that responds.
  virtual Task<std::set<engine::ChunkId>> corrupt_chunks() = 0;
  // Where the scrub is; `start`: from now on at the beginning, unless a pass that was asked for is under way.
  virtual Task<Result<ScrubReport>> scrub(bool start) = 0;

  // `format`: also a device that has left this cluster with its data.
  virtual Task<Result<DeviceAdded>> add_device(std::string path, bool format) = 0;
  // Begins to take fragments back from such a device.
  virtual Task<Result<void>> salvage_device(std::string path) = 0;
  virtual SalvageStatus salvage_status() const = 0;
  // `on`: its groups move to other devices; else they may come back.
  virtual Task<Result<void>> drain_device(Id128 device, bool on) = 0;
  // `lost`: gives up what is on it, which nobody can read any more.
  virtual Task<Result<DeviceRemoved>> remove_device(Id128 device, bool lost) = 0;
  virtual Task<Result<DeviceCheck>> check_device(Id128 device) = 0;

  // On the reactor of the admin API.
  virtual cluster::Operations& cluster() = 0;
  virtual block::VolumeManager& volumes() = 0;
  virtual smb::Server* smb() { return nullptr; }
};

}  // namespace cairn::admin
