// ONC RPC (RFC 5531): the head of a call, and of its reply.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/time.h"
#include "base/xdr.h"
#include "file/types.h"
#include "mem/buf_chain.h"
#include "reactor/address.h"
#include "reactor/cancel.h"

namespace cairn::nfs {

inline constexpr uint32_t kNfsProgram = 100'003;
inline constexpr uint32_t kMountProgram = 100'005;
inline constexpr uint32_t kLockProgram = 100'021;
inline constexpr uint32_t kStatusProgram = 100'024;
inline constexpr uint32_t kAclProgram = 100'227;
inline constexpr uint32_t kVersion3 = 3;
inline constexpr uint32_t kVersion4 = 4;

inline constexpr size_t kRecordMarkBytes = 4;
inline constexpr uint32_t kLastFragment = uint32_t{1} << 31;  // in a record mark
inline constexpr uint32_t kMaxTransferBytes = 1 << 20;        // of one READ or WRITE
inline constexpr uint32_t kMaxHeadBytes = 8 << 10;            // of a call, without a WRITE's data
inline constexpr uint32_t kMaxCallBytes = kMaxHeadBytes + kMaxTransferBytes;
inline constexpr uint32_t kNobody = 65'534;
inline constexpr uint16_t kFirstUnprivilegedPort = 1024;

// The first and last value of stable_how.
inline constexpr uint32_t kUnstable = 0;
inline constexpr uint32_t kFileSync = 2;
// A client that has moved to another gateway must not be overtaken by its old write.
inline constexpr Duration kWriteTime = seconds(10);

// An address without its port, as IPv6.
using Host = std::array<uint8_t, 16>;
Host host_of(const Address& address);
inline std::string_view bytes_of(const std::array<uint8_t, 16>& bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

enum class Accept : uint32_t { success, no_program, wrong_version, no_procedure, garbage_arguments, system_error };

struct CallHead {
  enum class Problem : uint8_t { none, rpc_version, credentials };

  uint32_t xid = 0;
  uint32_t program = 0;
  uint32_t version = 0;
  uint32_t procedure = 0;
  file::Caller caller{.uid = kNobody, .gid = kNobody};  // as the client claims
  Problem problem = Problem::none;
  bool stable_writes_only = false;
};

file::Caller read_auth_sys(XdrReader& reader);
// None: the bytes are too few, or are no call.
std::optional<CallHead> read_call_head(XdrReader& reader);

class ReverseCalls;

// One call on its way through the gateway.
struct RpcCall {
  CallHead head;
  std::string arguments;
  mem::BufChain data;  // of a WRITE; then of the reply to a READ
  Address peer;
  Address local;
  uint64_t reserved_bytes = 0;         // for `data`
  CancelToken cancel;                  // its connection has ended
  ReverseCalls* reverse = nullptr;     // of its connection
  XdrWriter reply{};                   // begins with room for the record mark
  size_t data_at = std::string::npos;  // where in the reply the data belongs, if not at its end
  bool admitted = false;               // an export has let its client in
  // Its outcome is unknown. Any reply would make the client try again under a new XID, which could take effect twice.
  bool hangs_up = false;

  // Each begins the reply anew.
  void accept(Accept status);
  void refuse_version(uint32_t lowest, uint32_t highest);
  void deny();
};

// The rest is for the calls that this server makes.
struct RemoteProcedure {
  uint32_t program = 0;
  uint32_t version = 0;
  uint32_t procedure = 0;
};
// With room for the record mark. `auth_sys`: the body of such credentials; if empty, it has none.
XdrWriter begin_call(uint32_t xid, RemoteProcedure procedure, std::string_view auth_sys = {});
// Sets the record mark, and takes the bytes.
std::string finish_record(XdrWriter& message);

struct RpcReply {
  uint32_t xid = 0;
  std::optional<std::string_view> results{};  // none: the call was refused
};
// None: the bytes are no reply.
std::optional<RpcReply> read_reply(std::string_view bytes);

}  // namespace cairn::nfs
