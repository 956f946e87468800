#include "gateway/nfs/rpc.h"

#include <utility>

namespace cairn::nfs {
namespace {

constexpr uint32_t kRpcVersion = 2;
constexpr uint32_t kCallMessage = 0;
constexpr uint32_t kReplyMessage = 1;
constexpr uint32_t kAuthNone = 0;
constexpr uint32_t kAuthSys = 1;
constexpr uint32_t kMaxAuthBytes = 400;
constexpr uint32_t kMaxMachineNameBytes = 255;
constexpr uint32_t kMaxAuthGroups = 16;

bool read_auth_sys(std::string_view body, file::Caller& caller) {
  XdrReader reader(body);
  (void)reader.u32();  // a stamp
  (void)reader.opaque(kMaxMachineNameBytes);
  caller.uid = reader.u32();
  caller.gid = reader.u32();
  caller.groups.resize(reader.at_most(kMaxAuthGroups));
  for (uint32_t& group : caller.groups) group = reader.u32();
  return reader.ok();
}

}  // namespace

std::optional<CallHead> read_call_head(XdrReader& reader) {
  CallHead head;
  head.xid = reader.u32();
  const uint32_t message = reader.u32();
  const uint32_t version = reader.u32();
  if (!reader.ok() || message != kCallMessage) return std::nullopt;
  if (version != kRpcVersion) {
    head.problem = CallHead::Problem::rpc_version;
    return head;
  }
  head.program = reader.u32();
  head.version = reader.u32();
  head.procedure = reader.u32();
  const uint32_t flavor = reader.u32();
  const std::string_view credentials = reader.opaque(kMaxAuthBytes);
  (void)reader.u32();  // The verifier means nothing with these two flavors.
  (void)reader.opaque(kMaxAuthBytes);
  if (!reader.ok()) return std::nullopt;
  if (flavor != kAuthNone && (flavor != kAuthSys || !read_auth_sys(credentials, head.caller)))
    head.problem = CallHead::Problem::credentials;
  return head;
}

void RpcCall::accept(Accept status) {
  constexpr uint32_t kAccepted = 0;
  reply.truncate(0);
  reply.u32(0)
      .u32(head.xid)
      .u32(kReplyMessage)
      .u32(kAccepted)
      .u32(kAuthNone)
      .opaque({})
      .u32(std::to_underlying(status));
  if (status == Accept::wrong_version) reply.u32(kVersion3).u32(kVersion3);
}

void RpcCall::deny() {
  constexpr uint32_t kDenied = 1;
  constexpr uint32_t kRpcMismatch = 0;
  constexpr uint32_t kAuthError = 1;
  constexpr uint32_t kBadCredentials = 1;
  reply.truncate(0);
  reply.u32(0).u32(head.xid).u32(kReplyMessage).u32(kDenied);
  if (head.problem == CallHead::Problem::rpc_version) {
    reply.u32(kRpcMismatch).u32(kRpcVersion).u32(kRpcVersion);
  } else {
    reply.u32(kAuthError).u32(kBadCredentials);
  }
}

}  // namespace cairn::nfs
