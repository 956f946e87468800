#include "gateway/nfs/rpcbind.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>

#include "base/fd.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs {
namespace {

constexpr uint32_t kRpcbindProgram = 100'000;
enum RpcbindProcedure : uint32_t { kSet = 1, kUnset = 2, kDumpAll = 4 };
constexpr size_t kMaxRpcbindReplyBytes = 64 << 10;

// "192.0.2.1.8.1" for port 2049.
std::string universal_address(const Address& address) {
  const std::string text = address.to_string();
  const std::string host = text.substr(0, text.rfind(':'));
  return fmt::format("{}.{}.{}", host.starts_with('[') ? host.substr(1, host.size() - 2) : host, address.port() >> 8,
                     address.port() & 0xff);
}

Result<std::string> receive_exactly(const Fd& socket, size_t size) {
  std::string bytes(size, '\0');
  if (::recv(socket.get(), bytes.data(), size, MSG_WAITALL) != static_cast<ssize_t>(size))
    return Error(Errc::io_error, "rpcbind does not respond");
  return bytes;
}

}  // namespace

// Returns the results.
Result<std::string> RpcbindRegistration::call(uint32_t procedure, const Entry& entry) const {
  const Fd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  socket_path_.copy(address.sun_path, sizeof address.sun_path - 1);
  const timeval timeout{.tv_sec = 1, .tv_usec = 0};
  for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO})
    ::setsockopt(socket.get(), SOL_SOCKET, option, &timeout, sizeof timeout);
  if (::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
    return errno == ENOENT || errno == ECONNREFUSED ? Error(Errc::not_found) : error_from_errno(errno, socket_path_);

  XdrWriter out;
  // The record mark; a call with the number 1, in RPC version 2; no credentials and no verifier.
  out.u32(0).u32(1).u32(0).u32(2).u32(kRpcbindProgram).u32(kVersion3).u32(procedure).u64(0).u64(0);
  if (procedure != kDumpAll)
    out.u32(entry.program).u32(entry.version).opaque(entry.network).opaque(entry.address).opaque("");
  out.set_u32(0, kLastFragment | static_cast<uint32_t>(out.size() - 4));
  const std::string request = out.take();
  if (::send(socket.get(), request.data(), request.size(), MSG_NOSIGNAL) < 0)
    return error_from_errno(errno, socket_path_);

  std::string reply;
  for (uint32_t mark = 0; (mark & kLastFragment) == 0;) {
    TRY(const std::string word, receive_exactly(socket, sizeof mark));
    mark = XdrReader(word).u32();
    const size_t size = mark & ~kLastFragment;
    if (size == 0 || reply.size() + size > kMaxRpcbindReplyBytes)
      return Error(Errc::io_error, "rpcbind's reply is malformed");
    TRY(const std::string fragment, receive_exactly(socket, size));
    reply += fragment;
  }
  XdrReader reader(reply);
  (void)reader.u64();
  const bool accepted = reader.u32() == 0;
  (void)reader.u32();
  (void)reader.opaque(400);
  if (!accepted || reader.u32() != 0 || !reader.ok()) return Error(Errc::io_error, "rpcbind refused the call");
  return std::string(reader.rest());
}

Result<void> RpcbindRegistration::add(Entry entry) {
  TRY(const std::string all, call(kDumpAll, entry));
  bool ours = false;  // from a run that crashed
  for (XdrReader reader(all); reader.flag();) {
    const uint32_t program = reader.u32();
    const uint32_t version = reader.u32();
    const std::string_view network = reader.opaque(kMaxRpcbindReplyBytes);
    const std::string_view address = reader.opaque(kMaxRpcbindReplyBytes);
    (void)reader.opaque(kMaxRpcbindReplyBytes);
    if (program != entry.program || version != entry.version || network != entry.network) continue;
    if (address != entry.address) return Error(Errc::already_exists, "another NFS server is registered");
    ours = true;
  }
  if (!ours) {
    TRY(const std::string result, call(kSet, entry));
    if (!XdrReader(result).flag()) return Error(Errc::io_error, "rpcbind refused the registration");
  }
  added_.push_back(std::move(entry));
  return {};
}

Result<void> RpcbindRegistration::add(std::string socket_path, const Address& listener) {
  socket_path_ = std::move(socket_path);
  for (const auto& [program, version] :
       {std::pair(kNfsProgram, kVersion3), {kNfsProgram, kVersion4}, {kMountProgram, kVersion3}}) {
    Result<void> added =
        add({program, version, listener.family() == AF_INET ? "tcp" : "tcp6", universal_address(listener)});
    if (added) continue;
    remove();
    return added;
  }
  return {};
}

void RpcbindRegistration::remove() {
  for (const Entry& entry : std::exchange(added_, {})) (void)call(kUnset, entry);
}

}  // namespace cairn::nfs
