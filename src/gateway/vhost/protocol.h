// The messages of vhost-user, as in QEMU's docs/interop/vhost-user.rst. Numbers have the machine's byte order.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::vhost {

enum class Request : uint32_t {
  get_features = 1,
  set_features = 2,
  set_owner = 3,
  reset_owner = 4,
  set_mem_table = 5,
  set_log_base = 6,
  set_vring_num = 8,
  set_vring_addr = 9,
  set_vring_base = 10,
  get_vring_base = 11,
  set_vring_kick = 12,
  set_vring_call = 13,
  set_vring_err = 14,
  get_protocol_features = 15,
  set_protocol_features = 16,
  get_queue_num = 17,
  set_vring_enable = 18,
  set_backend_req_fd = 21,
  get_config = 24,
  set_config = 25,
  get_inflight_fd = 31,
  set_inflight_fd = 32,
};
// On the back end's own channel.
inline constexpr uint32_t kBackendConfigChange = 2;

struct Header {
  static constexpr uint32_t kVersionMask = 3;
  static constexpr uint32_t kVersion1 = 1;
  static constexpr uint32_t kReply = 4;
  static constexpr uint32_t kNeedReply = 8;

  uint32_t request = 0;
  uint32_t flags = kVersion1;
  uint32_t size = 0;
};

// Among the virtio features.
inline constexpr uint64_t kFeatureLogAll = uint64_t{1} << 26;
inline constexpr uint64_t kFeatureProtocol = uint64_t{1} << 30;

inline constexpr uint64_t kProtocolMultiQueue = 1 << 0;
inline constexpr uint64_t kProtocolSharedLog = 1 << 1;
inline constexpr uint64_t kProtocolReplyAck = 1 << 3;
inline constexpr uint64_t kProtocolBackendRequests = 1 << 5;
inline constexpr uint64_t kProtocolConfig = 1 << 9;
inline constexpr uint64_t kProtocolInflight = 1 << 12;

// The payload of set_vring_kick, _call and _err is a queue's index in 8 bits, and this flag.
inline constexpr uint64_t kVringWithoutFd = 1 << 8;
inline constexpr uint32_t kMaxQueues = 256;
inline constexpr size_t kMaxRegions = 8;
inline constexpr size_t kMaxConfigBytes = 256;
inline constexpr size_t kMaxPayloadBytes = 512;

struct VringState {
  uint32_t index = 0;
  uint32_t number = 0;
};

// In the front end's address space.
struct VringAddresses {
  static constexpr uint32_t kLogUsedRing = 1;

  uint32_t index = 0;
  uint32_t flags = 0;
  uint64_t descriptors = 0;
  uint64_t used = 0;
  uint64_t available = 0;
  uint64_t log = 0;  // where the used ring is in the dirty log
};

struct LogArea {
  uint64_t bytes = 0;
  uint64_t file_offset = 0;
};

// The regions follow.
struct MemoryTable {
  uint32_t region_count = 0;
  uint32_t padding = 0;
};

struct MemoryRegion {
  uint64_t guest_address = 0;
  uint64_t bytes = 0;
  uint64_t user_address = 0;
  uint64_t file_offset = 0;
};

// The bytes follow.
struct ConfigRange {
  uint32_t offset = 0;
  uint32_t bytes = 0;
  uint32_t flags = 0;
};

struct InflightArea {
  uint64_t bytes = 0;
  uint64_t file_offset = 0;
  uint16_t queue_count = 0;
  uint16_t queue_size = 0;
  uint32_t padding = 0;  // not in the specification, but QEMU's structure has it
};

static_assert(sizeof(Header) == 12 && sizeof(VringState) == 8 && sizeof(VringAddresses) == 40);
static_assert(sizeof(MemoryTable) == 8 && sizeof(MemoryRegion) == 32);
static_assert(sizeof(ConfigRange) == 12 && sizeof(InflightArea) == 24 && sizeof(LogArea) == 16);

}  // namespace cairn::vhost
