// ONC RPC (RFC 5531): the head of a call, and of its reply.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "file/types.h"
#include "gateway/nfs/xdr.h"
#include "mem/buf_chain.h"
#include "reactor/address.h"
#include "reactor/cancel.h"

namespace cairn::nfs {

inline constexpr uint32_t kNfsProgram = 100'003;
inline constexpr uint32_t kMountProgram = 100'005;
inline constexpr uint32_t kVersion3 = 3;

inline constexpr uint32_t kLastFragment = uint32_t{1} << 31;  // in a record mark
inline constexpr uint32_t kMaxTransferBytes = 1 << 20;        // of one READ or WRITE
inline constexpr uint32_t kMaxHeadBytes = 8 << 10;            // of a call, without a WRITE's data
inline constexpr uint32_t kNobody = 65'534;

enum class Accept : uint32_t { success, no_program, wrong_version, no_procedure, garbage_arguments, system_error };

struct CallHead {
  enum class Problem : uint8_t { none, rpc_version, credentials };

  uint32_t xid = 0;
  uint32_t program = 0;
  uint32_t version = 0;
  uint32_t procedure = 0;
  file::Caller caller{.uid = kNobody, .gid = kNobody};  // as the client claims
  Problem problem = Problem::none;
};

// None: the bytes are too few, or are no call.
std::optional<CallHead> read_call_head(XdrReader& reader);

// One call on its way through the gateway.
struct RpcCall {
  CallHead head;
  std::string arguments;
  mem::BufChain data;  // of a WRITE; then of the reply to a READ
  Address peer;
  CancelToken cancel;     // its connection has ended
  XdrWriter reply{};      // begins with room for the record mark
  bool admitted = false;  // an export has let its client in
  // Its outcome is unknown. Any reply would make the client try again under a new XID, which could take effect twice.
  bool hangs_up = false;

  // Each begins the reply anew.
  void accept(Accept status);
  void deny();
};

}  // namespace cairn::nfs
