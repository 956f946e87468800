#include "gateway/nfs/rpcbind.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <cerrno>

#include "base/fd.h"
#include "gateway/nfs/nlm/wire.h"
#include "gateway/nfs/port_mapper.h"

namespace cairn::nfs {
namespace {

enum RpcbindProcedure : uint32_t { kSet = 1, kUnset = 2, kDumpAll = 4 };
constexpr size_t kMaxRpcbindReplyBytes = 64 << 10;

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

  XdrWriter out = begin_call(1, {kRpcbindProgram, kVersion3, procedure});
  if (procedure != kDumpAll)
    out.u32(entry.program).u32(entry.version).opaque(entry.network).opaque(entry.address).opaque("");
  const std::string request = finish_record(out);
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
  const std::optional<RpcReply> read = read_reply(reply);
  if (!read || !read->results) return Error(Errc::io_error, "rpcbind refused the call");
  return std::string(*read->results);
}

Result<std::vector<RpcbindRegistration::Entry>> RpcbindRegistration::list() const {
  TRY(const std::string results, call(kDumpAll, {}));
  std::vector<Entry> all;
  for (XdrReader reader(results); reader.flag();) {
    all.push_back({reader.u32(), reader.u32(), std::string(reader.opaque(kMaxRpcbindReplyBytes)),
                   std::string(reader.opaque(kMaxRpcbindReplyBytes))});
    (void)reader.opaque(kMaxRpcbindReplyBytes);
  }
  return all;
}

RpcbindRegistration::Entry RpcbindRegistration::entry(uint32_t program, uint32_t version, const char* protocol) const {
  return {program, version, std::string(protocol) + (listener_.family() == AF_INET ? "" : "6"),
          universal_address(listener_)};
}

Result<void> RpcbindRegistration::add(const std::vector<Entry>& wanted, const std::vector<Entry>& present) const {
  for (const Entry& ours : wanted) {
    const auto is_in_the_way = [&ours](const Entry& other) {
      return other.program == ours.program && other.version == ours.version && other.network == ours.network &&
             other.address != ours.address;
    };
    if (std::ranges::any_of(present, is_in_the_way))
      return Error(Errc::already_exists, "another NFS server is registered");
  }
  for (const Entry& ours : wanted) {
    if (std::ranges::find(present, ours) != present.end()) continue;
    TRY(const std::string result, call(kSet, ours));
    if (!XdrReader(result).flag()) return Error(Errc::io_error, "rpcbind refused the registration");
  }
  return {};
}

Result<RpcbindRegistration::Extent> RpcbindRegistration::renew() {
  TRY(const std::vector<Entry> present, list());
  TRY(add({entry(kNfsProgram, kVersion3, "tcp"), entry(kNfsProgram, kVersion4, "tcp"),
           entry(kMountProgram, kVersion3, "tcp")},
          present));
  // No other NFS server runs, so the kernel's lockd serves only this machine's mounts, and would let our clients hang.
  // Only root can remove its entry. It keeps that for UDP, by which statd and our own callbacks reach it.
  const Entry locks = entry(kLockProgram, kVersion4, "tcp");
  if (!add({locks}, present) && !(call(kUnset, locks) && add({locks}, {}))) return Extent::without_locks;
  (void)add({entry(kLockProgram, kVersion4, "udp")}, present);
  // A statd that starts erases the entries before it adds its own, and goes without those that we take in between.
  const Entry status = entry(kStatusProgram, nlm::kStatusVersion, "udp");
  const bool is_free = std::ranges::none_of(present, [&status](const Entry& other) {
    return other.program == status.program && other.network == status.network;
  });
  const bool was_registered = std::ranges::find(present, entry(kNfsProgram, kVersion3, "tcp")) != present.end();
  status_was_free_ = is_free && was_registered && !status_was_free_;
  if (status_was_free_) return Extent::without_status;
  const Result<void> monitors = add({entry(kStatusProgram, nlm::kStatusVersion, "tcp"), status}, present);
  return monitors ? Extent::all : Extent::without_status;
}

void RpcbindRegistration::remove() const {
  const std::string address = universal_address(listener_);
  for (const Entry& one : list().value_or(std::vector<Entry>())) {
    const bool is_our_program = one.program == kNfsProgram || one.program == kMountProgram ||
                                one.program == kLockProgram || one.program == kStatusProgram;
    if (is_our_program && one.address == address) (void)call(kUnset, one);
  }
}

}  // namespace cairn::nfs
