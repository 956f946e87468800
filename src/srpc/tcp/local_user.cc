#include "srpc/tcp/local_user.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cstring>

#include "base/fd.h"

namespace cairn::srpc::tcp {
namespace {

void put_diag_address(const Address& address, void* out) {
  if (address.family() == AF_INET) {
    // cairn-allow(memcpy): an address, not payload
    std::memcpy(out, &reinterpret_cast<const sockaddr_in*>(address.raw())->sin_addr, sizeof(in_addr));
  } else {
    // cairn-allow(memcpy): an address, not payload
    std::memcpy(out, &reinterpret_cast<const sockaddr_in6*>(address.raw())->sin6_addr, sizeof(in6_addr));
  }
}

}  // namespace

std::optional<uid_t> local_user_of(const Address& peer, const Address& local) {
  const Fd diag(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG));
  if (!diag) return std::nullopt;
  struct Request {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST;
  request.body.sdiag_family = static_cast<uint8_t>(peer.family());
  request.body.sdiag_protocol = IPPROTO_TCP;
  request.body.id.idiag_sport = htons(peer.port());
  request.body.id.idiag_dport = htons(local.port());
  put_diag_address(peer, &request.body.id.idiag_src);
  put_diag_address(local, &request.body.id.idiag_dst);
  request.body.id.idiag_cookie[0] = request.body.id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;
  if (::send(diag.get(), &request, sizeof request, 0) != sizeof request) return std::nullopt;
  // The kernel has answered when send() returns. Attributes beyond this are cut off.
  struct Reply {
    nlmsghdr header;
    inet_diag_msg body;
  } reply{};
  if (::recv(diag.get(), &reply, sizeof reply, 0) != sizeof reply) return std::nullopt;
  // A socket that its owner has closed reports user 0, and a lookup without a match may find a listener.
  const bool is_open = reply.body.idiag_state == TCP_ESTABLISHED && reply.body.idiag_inode != 0;
  if (reply.header.nlmsg_type != SOCK_DIAG_BY_FAMILY || !is_open) return std::nullopt;
  return reply.body.idiag_uid;
}

}  // namespace cairn::srpc::tcp
