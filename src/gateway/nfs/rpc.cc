#include "gateway/nfs/rpc.h"

#include <bit>
#include <utility>

namespace cairn::nfs {
namespace {

constexpr uint32_t kRpcVersion = 2;
constexpr uint32_t kCallMessage = 0;
constexpr uint32_t kReplyMessage = 1;
constexpr uint32_t kAccepted = 0;
constexpr uint32_t kAuthNone = 0;
constexpr uint32_t kAuthSys = 1;
constexpr uint32_t kMaxAuthBytes = 400;
constexpr uint32_t kMaxMachineNameBytes = 255;
constexpr uint32_t kMaxAuthGroups = 16;

// Some clients send UNSTABLE writes, but never repeat them. Linux repeats them (nfs_commit_release_pages), and its
// stamp is zero (unx_marshal). That of libnfs is the time, also if a program replaces its default machine name.
bool checks_write_verifier(std::string_view auth_sys) {
  XdrReader reader(auth_sys);
  const uint32_t stamp = reader.u32();
  return stamp == 0 && reader.opaque(kMaxMachineNameBytes) != "libnfs";
}

}  // namespace

Host host_of(const Address& address) {
  in6_addr host{};
  if (address.family() == AF_INET) {
    host.s6_addr32[2] = htonl(0xffff);
    host.s6_addr32[3] = reinterpret_cast<const sockaddr_in*>(address.raw())->sin_addr.s_addr;
  } else if (address.valid()) {
    host = reinterpret_cast<const sockaddr_in6*>(address.raw())->sin6_addr;
  }
  return std::bit_cast<Host>(host);
}

file::Caller read_auth_sys(XdrReader& reader) {
  (void)reader.u32();  // a stamp
  (void)reader.opaque(kMaxMachineNameBytes);
  file::Caller caller{.uid = reader.u32(), .gid = reader.u32()};
  caller.groups.resize(reader.at_most(kMaxAuthGroups));
  for (uint32_t& group : caller.groups) group = reader.u32();
  return caller;
}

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
  XdrReader body(credentials);
  if (flavor == kAuthSys) head.caller = read_auth_sys(body);
  head.stable_writes_only = flavor != kAuthSys || !checks_write_verifier(credentials);
  if (flavor != kAuthNone && (flavor != kAuthSys || !body.ok())) head.problem = CallHead::Problem::credentials;
  return head;
}

void RpcCall::accept(Accept status) {
  reply.truncate(0);
  reply.u32(0)
      .u32(head.xid)
      .u32(kReplyMessage)
      .u32(kAccepted)
      .u32(kAuthNone)
      .opaque({})
      .u32(std::to_underlying(status));
}

void RpcCall::refuse_version(uint32_t lowest, uint32_t highest) {
  accept(Accept::wrong_version);
  reply.u32(lowest).u32(highest);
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

XdrWriter begin_call(uint32_t xid, RemoteProcedure procedure, std::string_view auth_sys) {
  XdrWriter out;
  out.u32(0).u32(xid).u32(kCallMessage).u32(kRpcVersion);
  out.u32(procedure.program).u32(procedure.version).u32(procedure.procedure);
  out.u32(auth_sys.empty() ? kAuthNone : kAuthSys).opaque(auth_sys).u32(kAuthNone).opaque({});
  return out;
}

std::string finish_record(XdrWriter& message) {
  message.set_u32(0, kLastFragment | static_cast<uint32_t>(message.size() - kRecordMarkBytes));
  return message.take();
}

std::optional<RpcReply> read_reply(std::string_view bytes) {
  XdrReader reader(bytes);
  RpcReply reply{.xid = reader.u32()};
  if (reader.u32() != kReplyMessage) return std::nullopt;
  const bool accepted = reader.u32() == kAccepted;
  (void)reader.u32();  // the verifier
  (void)reader.opaque(kMaxAuthBytes);
  if (accepted && reader.u32() == std::to_underlying(Accept::success) && reader.ok()) reply.results = reader.rest();
  return reply;
}

}  // namespace cairn::nfs
