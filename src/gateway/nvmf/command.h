// Commands and completions as they stand on the wire: NVMe Base 2.0, figures 87 to 91 and 95; opcodes of the admin, NVM
// and Fabrics command sets.
#pragma once

#include <cstdint>

#include "base/endian.h"
#include "gateway/nvmf/status.h"

namespace cairn::nvmf {

// How a host says where a command's data is: in the capsule, or where its transport moves it from and to.
struct SglDescriptor {
  static constexpr uint8_t in_capsule = 0x01;        // data block, by offset
  static constexpr uint8_t transport = 0x5a;         // TCP: in PDUs of their own
  static constexpr uint8_t keyed = 0x40;             // RDMA: in the host's memory
  static constexpr uint8_t keyed_invalidate = 0x4f;  // the same, and the answer takes the key back

  Le64 address{};
  Le32 length{};  // keyed: three bytes, and then the key
  uint8_t more[3] = {};
  uint8_t type = 0;

  bool is_keyed() const { return type == keyed || type == keyed_invalidate; }
  uint32_t bytes() const { return is_keyed() ? length & 0xffffff : length.get(); }
  uint32_t key() const {
    return length >> 24 | uint32_t{more[0]} << 8 | uint32_t{more[1]} << 16 | uint32_t{more[2]} << 24;
  }
};
static_assert(sizeof(SglDescriptor) == 16);

enum class Fuse : uint8_t { none = 0, first = 1, second = 2 };

struct Command {
  uint8_t opcode = 0;
  uint8_t flags = 0;
  Le16 cid{};
  Le32 nsid{};  // Fabrics commands: their type in the first byte
  Le32 cdw2{};
  Le32 cdw3{};
  Le64 metadata{};
  SglDescriptor data{};
  Le32 cdw10{};
  Le32 cdw11{};
  Le32 cdw12{};
  Le32 cdw13{};
  Le32 cdw14{};
  Le32 cdw15{};

  Fuse fuse() const { return static_cast<Fuse>(flags & 3); }
  uint8_t fabrics_type() const { return static_cast<uint8_t>(nsid & 0xff); }
  // NVM commands.
  uint64_t first_block() const { return cdw10 | uint64_t{cdw11} << 32; }
  uint32_t blocks() const { return (cdw12 & 0xffff) + 1; }
};
static_assert(sizeof(Command) == 64);

struct CompletionEntry {
  Le64 result{};
  Le16 sq_head{};
  Le16 sq_id{};  // reserved in Fabrics
  Le16 cid{};
  Le16 status{};
};
static_assert(sizeof(CompletionEntry) == 16);

struct Admin {
  static constexpr uint8_t get_log_page = 0x02;
  static constexpr uint8_t identify = 0x06;
  static constexpr uint8_t abort = 0x08;
  static constexpr uint8_t set_features = 0x09;
  static constexpr uint8_t get_features = 0x0a;
  static constexpr uint8_t async_event = 0x0c;
  static constexpr uint8_t keep_alive = 0x18;
  static constexpr uint8_t fabrics = 0x7f;  // on I/O queues, too
};

struct Fabrics {
  static constexpr uint8_t property_set = 0x00;
  static constexpr uint8_t connect = 0x01;
  static constexpr uint8_t property_get = 0x04;
  static constexpr uint8_t authentication_send = 0x05;
  static constexpr uint8_t authentication_receive = 0x06;
  static constexpr uint8_t disconnect = 0x08;
};

struct Nvm {
  static constexpr uint8_t flush = 0x00;
  static constexpr uint8_t write = 0x01;
  static constexpr uint8_t read = 0x02;
  static constexpr uint8_t compare = 0x05;
  static constexpr uint8_t write_zeroes = 0x08;
  static constexpr uint8_t dataset_management = 0x09;
  static constexpr uint8_t verify = 0x0c;
  static constexpr uint8_t reservation_register = 0x0d;
  static constexpr uint8_t reservation_report = 0x0e;
  static constexpr uint8_t reservation_acquire = 0x11;
  static constexpr uint8_t reservation_release = 0x15;
  // Our own (docs/reference/conformance.md). From the stripe that has block SLBA on, a bit for each: this queue's
  // reactor has it.
  static constexpr uint8_t near_stripes = 0x82;
  static constexpr uint32_t kNearStripesBytes = 512;
};

// The data of a Connect command.
struct ConnectData {
  uint8_t host_id[16] = {};
  Le16 controller_id{};
  uint8_t reserved1[238] = {};
  char subsystem_nqn[256] = {};
  char host_nqn[256] = {};
  uint8_t reserved2[256] = {};
};
static_assert(sizeof(ConnectData) == 1024);

inline constexpr uint32_t kAllNamespaces = 0xffffffff;
inline constexpr uint16_t kAnyController = 0xffff;
inline constexpr const char* kDiscoveryNqn = "nqn.2014-08.org.nvmexpress.discovery";

}  // namespace cairn::nvmf
