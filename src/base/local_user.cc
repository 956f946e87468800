#include "base/local_user.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>

#include "base/fd.h"

namespace cairn {
namespace {

union SocketName {
  sockaddr_in6 v6;
  sockaddr_in v4;
  sockaddr any;
};

// The peer's socket, as the kernel identifies it.
std::optional<inet_diag_req_v2> query_for_peer(int socket) {
  SocketName peer{};
  SocketName own{};
  socklen_t peer_size = sizeof peer;
  socklen_t own_size = sizeof own;
  if (::getpeername(socket, &peer.any, &peer_size) != 0 || ::getsockname(socket, &own.any, &own_size) != 0)
    return std::nullopt;
  inet_diag_req_v2 query{};
  query.sdiag_family = static_cast<uint8_t>(peer.any.sa_family);
  query.sdiag_protocol = IPPROTO_TCP;
  query.id.idiag_cookie[0] = query.id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  if (peer.any.sa_family == AF_INET) {
    query.id.idiag_sport = peer.v4.sin_port;
    query.id.idiag_dport = own.v4.sin_port;
    query.id.idiag_src[0] = peer.v4.sin_addr.s_addr;
    query.id.idiag_dst[0] = own.v4.sin_addr.s_addr;
  } else {
    query.id.idiag_sport = peer.v6.sin6_port;
    query.id.idiag_dport = own.v6.sin6_port;
    std::ranges::copy(peer.v6.sin6_addr.s6_addr32, query.id.idiag_src);
    std::ranges::copy(own.v6.sin6_addr.s6_addr32, query.id.idiag_dst);
  }
  return query;
}

std::optional<uid_t> socket_owner(const inet_diag_req_v2& query, uint8_t state) {
  const Fd diag(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  if (!diag) return std::nullopt;
  struct Request {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{{}, query};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST;
  if (::send(diag.get(), &request, sizeof request, 0) != sizeof request) return std::nullopt;
  // The kernel has answered when send() returns. Attributes beyond this are cut off.
  struct Reply {
    nlmsghdr header;
    inet_diag_msg body;
  } reply{};
  if (::recv(diag.get(), &reply, sizeof reply, 0) != sizeof reply) return std::nullopt;
  // A socket that its owner has closed reports user 0, and a lookup without a match may find a listener.
  const bool is_open = reply.body.idiag_state == state && reply.body.idiag_inode != 0;
  if (reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY || !is_open) return std::nullopt;
  return reply.body.idiag_uid;
}

}  // namespace

std::optional<uid_t> peer_user(int socket) {
  const auto query = query_for_peer(socket);
  return query ? socket_owner(*query, TCP_ESTABLISHED) : std::nullopt;
}

std::optional<uid_t> listening_user(int socket) {
  auto query = query_for_peer(socket);
  if (!query) return std::nullopt;
  query->id.idiag_dport = 0;  // No connection has it.
  return socket_owner(*query, TCP_LISTEN);
}

bool is_root_or_self(std::optional<uid_t> user) { return user == uid_t{0} || user == ::geteuid(); }

}  // namespace cairn
