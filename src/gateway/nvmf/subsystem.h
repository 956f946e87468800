// What a host sees of a target: an NVM subsystem. Pure functions of the target and the controller that is asked.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/id.h"
#include "block/exports.h"
#include "gateway/nvmf/status.h"

namespace cairn::nvmf {

// A host says who it is when it connects.
struct Host {
  std::string nqn{};
  Id128 id{};

  // As reservations call it.
  std::string registrant() const { return "nvme:" + id.to_string(); }
  bool operator==(const Host&) const = default;
};

// Named as discovery names them (TRTYPE).
enum class Transport : uint8_t { rdma = 1, tcp = 3 };

struct Limits {
  uint16_t queue_entries = 128;
  uint16_t io_queues = 64;  // of one controller
  // What a write may bring along, rather than waiting to be asked for it. Over RDMA the memory for it lies ready, for
  // each entry of each queue.
  uint32_t capsule_data = 16 * 1024;
  uint32_t rdma_capsule_data = 4096;
  uint32_t h2c_data = 1024 * 1024;   // of one PDU
  uint32_t max_compare = 64 * 1024;  // of fused compare and write
  // Of one queue: what has been read and not sent, and what the host was asked for and isn't written. At least a
  // transfer.
  uint32_t bytes_under_way = 8 << 20;

  uint32_t capsule_data_over(Transport transport) const {
    return transport == Transport::rdma ? rdma_capsule_data : capsule_data;
  }
};
// Of admin queues and before it is known which queue it is: what the specification asks for.
inline constexpr uint32_t kAdminCapsuleData = 8192;
inline constexpr uint32_t kNvmeVersion = 0x020000;
inline constexpr uint32_t kMaxNamespaces = 1024;
inline constexpr uint32_t kHighestNamespace = 16384;  // as many LUNs as a target can have
inline constexpr uint8_t kEventRequests = 3;          // that may wait, less one (AERL)
inline constexpr uint8_t kAborts = 3;                 // that may be under way, less one (ACL)

// One controller, as far as it shows in what it tells.
struct ControllerView {
  uint16_t id = 0;
  bool discovery = false;
  Transport transport = Transport::tcp;  // by which its host has come
  std::string nqn{};
  const block::Target* target = nullptr;  // null for discovery, and if it has been deleted
  const block::Paths* paths = nullptr;
  uint16_t gateway = 1;  // that it is a controller of
  const Limits* limits = nullptr;
};

// NANAGRPID. SPDK's bdev_nvme sizes its log buffer once, and stops reading the log if it outgrows that. With up to 512
// namespaces, this many groups fit the buffer that it has made for a release with 16.
inline constexpr uint16_t kMaxAnaGroups = 80;
// The sorted namespaces of each group. Those whose leader's group finds no room stay in their hashed groups.
std::map<uint16_t, std::vector<uint32_t>> ana_groups(const ControllerView& controller);

using Page = std::vector<std::byte>;

struct IdentifyRequest {
  uint8_t structure = 0;
  uint8_t command_set = 0;
  uint32_t nsid = 0;
};
struct IdentifyResult {
  Status status{};
  Page page{};
};
IdentifyResult identify(const ControllerView& controller, const IdentifyRequest& request);

}  // namespace cairn::nvmf
