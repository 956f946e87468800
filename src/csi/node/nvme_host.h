// This node's paths to its target. Thread-safe.
//
// All volumes of the node share the paths, so a live one is never disconnected. They belong to the kernel, and outlive
// the driver.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/fd.h"
#include "base/time.h"
#include "csi/common/publish_context.h"
#include "csi/node/nvme_fabrics.h"
#include "csi/node/nvme_sysfs.h"
#include "csi/node/stall_detector.h"

namespace cairn::csi {

// The kernel gives the name of a detached disk to the next one, but not while it is open.
struct OpenDisk {
  std::string device;
  Fd file;
};

class NvmeHost {
 public:
  struct Options {
    std::string driver_name{};
    std::string node_name{};
    std::string secret_file{};
    Duration discovery_interval{};
  };
  NvmeHost(const Clock& clock, Options options) : clock_(clock), options_(std::move(options)) {}

  // Connects to the gateways that are not yet paths, and returns the volume's device. One path is enough.
  Result<OpenDisk> open_volume(const PublishContext& context, const Id128& volume);
  // Returns the size once it is at least `bytes`.
  Result<uint64_t> await_size(const std::string& device, const Id128& volume, uint64_t bytes);
  // Whether I/O makes progress. It notices a stall by comparing with earlier calls. Errors: unavailable.
  Result<void> check_progress(const std::string& device, const Id128& volume);
  std::set<std::string> devices() const;
  // To be called every few seconds. Removes the disks of detached volumes, and adds paths to gateways that were down
  // when a volume was staged, or have been added since.
  void maintain_paths();

 private:
  using Paths = std::vector<NvmeController>;
  struct Sighting {
    std::string device{};  // empty: no live path has the volume
    Paths lacking{};       // the live ones without it
  };

  NvmeIdentity identity(const std::string& subsystem, bool scoped) const;
  Paths own_paths() const;
  Paths paths_to(const std::string& subsystem) const;
  Result<std::string> choose_secret(const PublishContext& context, const Paths& paths) const;
  Result<void> connect(const PublishContext& context);
  Result<void> discover_and_connect(const NvmeLogin& own, const std::string& subsystem,
                                    const std::vector<Address>& gateways);
  Sighting await_volume(const PublishContext& context, const Id128& volume) const;
  void renew_sessions(const Paths& paths);
  void drop_outdated_paths(const std::string& subsystem);

  const Clock& clock_;
  const Options options_;
  StallDetector stalls_;
  std::mutex changing_;  // held while controllers are created, deleted or reset, and for the members below
  std::map<std::string, Time> last_reset_;
  std::optional<Time> last_discovery_;
  std::map<std::string, Time> dropped_;  // by the address of a gateway that is not a path again yet
};

}  // namespace cairn::csi
