// The kernel's NVMe/TCP controllers, each of which is a path to a subsystem, and their disks.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "reactor/address.h"

namespace cairn::csi {

struct NvmeNamespace {
  uint32_t id = 0;
  std::string uuid{};
  std::string device{};  // the multipath disk, which all paths share
  std::string path{};    // the hidden disk of this controller

  bool operator==(const NvmeNamespace& other) const {
    return id == other.id && uuid == other.uuid && device == other.device;
  }
};

struct NvmeController {
  std::string name{};  // such as nvme0
  std::string subsystem{};
  std::string host_nqn{};
  Address gateway{};
  bool live = false;

  std::string attribute(std::string_view attribute) const;
  // Empty: none.
  std::string secret() const;
  // As of its last scan. A controller that is not live keeps them.
  std::vector<NvmeNamespace> namespaces() const;
  std::optional<NvmeNamespace> namespace_of(const Id128& volume) const;
  // By its ANA state.
  bool gives_access_to(const NvmeNamespace& one) const;
};

// Also those that other programs have connected.
std::vector<NvmeController> list_nvme_controllers();
// "traddr=192.0.2.1,trsvcid=4420,..."
Result<Address> parse_nvme_address(std::string_view text);

struct NvmeDisk {
  std::string device{};  // such as /dev/nvme0n1
  std::string uuid{};    // empty if it is no NVMe disk
  uint32_t namespace_id = 0;

  // None: the disk has been removed, as after a fence.
  static std::optional<NvmeDisk> with_number(dev_t number);
};

}  // namespace cairn::csi
