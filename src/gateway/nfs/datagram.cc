#include "gateway/nfs/datagram.h"

#include <cerrno>
#include <cstddef>
#include <utility>

#include "gateway/nfs/rpc.h"

namespace cairn::nfs {
namespace {

// The only control message in use. It has our own address, of which a socket that is bound to all has several.
struct PacketInfo {
  size_t length;
  int level;
  int type;
  union {
    in6_pktinfo v6;
    in_pktinfo v4;
  };
};
static_assert(offsetof(PacketInfo, v6) == CMSG_LEN(0) && sizeof(PacketInfo) == CMSG_SPACE(sizeof(in6_pktinfo)));

Address destination_of(const PacketInfo& info, const Address& at) {
  if (at.family() == AF_INET) {
    sockaddr_in address = *reinterpret_cast<const sockaddr_in*>(at.raw());
    address.sin_addr = info.v4.ipi_addr;
    return Address::from(reinterpret_cast<const sockaddr*>(&address), sizeof address);
  }
  sockaddr_in6 address = *reinterpret_cast<const sockaddr_in6*>(at.raw());
  address.sin6_addr = info.v6.ipi6_addr;
  if (IN6_IS_ADDR_LINKLOCAL(&address.sin6_addr)) address.sin6_scope_id = info.v6.ipi6_ifindex;
  return Address::from(reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

PacketInfo info_with_source(const Address& from) {
  if (from.family() == AF_INET) {
    const in_addr host = reinterpret_cast<const sockaddr_in*>(from.raw())->sin_addr;
    return {.length = CMSG_LEN(sizeof(in_pktinfo)), .level = IPPROTO_IP, .type = IP_PKTINFO, .v4 = {0, host, {}}};
  }
  const in6_addr host = reinterpret_cast<const sockaddr_in6*>(from.raw())->sin6_addr;
  return {.length = CMSG_LEN(sizeof(in6_pktinfo)), .level = IPPROTO_IPV6, .type = IPV6_PKTINFO, .v6 = {host, 0}};
}

}  // namespace

DatagramSocket::DatagramSocket(Reactor& reactor, Fd socket, const Address& at)
    : socket_(std::move(socket)), at_(at), watch_(reactor, socket_.get()) {}

Result<std::unique_ptr<DatagramSocket>> DatagramSocket::open(Reactor& reactor, const Address& at, const Address& peer) {
  Fd socket(::socket(at.family(), SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const auto enable = [&socket](int level, int option) {
    const int on = 1;
    return ::setsockopt(socket.get(), level, option, &on, sizeof on) == 0;
  };
  const bool is_open =
      socket &&
      (at.family() == AF_INET ? enable(IPPROTO_IP, IP_PKTINFO)
                              : enable(IPPROTO_IPV6, IPV6_V6ONLY) && enable(IPPROTO_IPV6, IPV6_RECVPKTINFO)) &&
      ::bind(socket.get(), at.raw(), at.raw_size()) == 0 &&
      (!peer.valid() || ::connect(socket.get(), peer.raw(), peer.raw_size()) == 0);
  if (!is_open) return error_from_errno(errno, "open a UDP socket");
  return std::make_unique<DatagramSocket>(reactor, std::move(socket), at);
}

Task<Result<Datagram>> DatagramSocket::receive(CancelToken cancel) {
  for (std::string buffer(kMaxHeadBytes, '\0');;) {
    sockaddr_in6 peer{};
    PacketInfo info{};
    iovec vector{buffer.data(), buffer.size()};
    msghdr message{&peer, sizeof peer, &vector, 1, &info, sizeof info, 0};
    if (const ssize_t size = ::recvmsg(socket_.get(), &message, 0); size >= 0) {
      co_return Datagram{buffer.substr(0, static_cast<size_t>(size)),
                         Address::from(reinterpret_cast<const sockaddr*>(&peer), message.msg_namelen),
                         destination_of(info, at_)};
    }
    if (errno != EAGAIN) co_return error_from_errno(errno, "receive a datagram");
    CO_TRY(co_await watch_.readable(cancel));
  }
}

void DatagramSocket::send(std::string_view bytes, const Address& from, const Address& to) {
  PacketInfo info = info_with_source(from);
  iovec vector{const_cast<char*>(bytes.data()), bytes.size()};
  const msghdr message{const_cast<sockaddr*>(to.raw()), to.raw_size(), &vector, 1, &info, info.length, 0};
  (void)::sendmsg(socket_.get(), &message, 0);
}

}  // namespace cairn::nfs
