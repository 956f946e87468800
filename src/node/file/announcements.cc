#include "node/file/announcements.h"

#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/icmp6.h>
#include <netinet/tcp.h>
#include <netpacket/packet.h>
#include <sys/ioctl.h>

#include <cerrno>
#include <string>

#include "base/big_endian.h"
#include "base/fd.h"
#include "node/file/address_bytes.h"

namespace cairn::node {
namespace {

// Empty: the interface is not Ethernet.
Result<std::string> ethernet_address(uint32_t interface) {
  const Fd socket(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  ifreq request{};
  if (::if_indextoname(interface, request.ifr_name) == nullptr || ::ioctl(socket.get(), SIOCGIFHWADDR, &request) != 0)
    return error_from_errno(errno, "read the interface's hardware address");
  return std::string(request.ifr_hwaddr.sa_data, request.ifr_hwaddr.sa_family == ARPHRD_ETHER ? ETH_ALEN : 0);
}

template <typename To>
Result<void> send_packet(const Fd& socket, std::string_view packet, const To& to, socklen_t size = sizeof(To)) {
  if (::sendto(socket.get(), packet.data(), packet.size(), MSG_DONTWAIT, reinterpret_cast<const sockaddr*>(&to), size) <
      0)
    return error_from_errno(errno, "send a packet");
  return {};
}

Result<Fd> raw_socket_at(const Address& address, int protocol) {
  Fd socket(::socket(address.family(), SOCK_RAW | SOCK_CLOEXEC, protocol));
  if (!socket || ::bind(socket.get(), address.raw(), address.raw_size()) != 0)
    return error_from_errno(errno, "raw socket");
  return socket;
}

Result<void> send_arp(uint32_t interface, std::string_view hardware, std::string_view ip) {
  const arphdr head{htons(ARPHRD_ETHER), htons(ETHERTYPE_IP), ETH_ALEN, sizeof(in_addr), htons(ARPOP_REQUEST)};
  std::string packet(raw_bytes(head));
  packet.append(hardware).append(ip).append(ETH_ALEN, '\0').append(ip);
  const sockaddr_ll to{AF_PACKET, htons(ETH_P_ARP), static_cast<int>(interface),         0,
                       0,         ETH_ALEN,         {0xff, 0xff, 0xff, 0xff, 0xff, 0xff}};
  return send_packet(Fd(::socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0)), packet, to);
}

Result<void> send_advertisement(uint32_t interface, std::string_view hardware, const Address& address) {
  constexpr int kRequiredHopLimit = 255;
  TRY(const Fd socket, raw_socket_at(address, IPPROTO_ICMPV6));
  ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &kRequiredHopLimit, sizeof kRequiredHopLimit);
  nd_neighbor_advert head{};  // The kernel fills in the checksum.
  head.nd_na_type = ND_NEIGHBOR_ADVERT;
  head.nd_na_flags_reserved = ND_NA_FLAG_OVERRIDE;
  head.nd_na_target = from_raw_bytes<in6_addr>(address_bytes(*address.raw()));
  std::string packet(raw_bytes(head));
  packet.append(raw_bytes(nd_opt_hdr{ND_OPT_TARGET_LINKADDR, 1})).append(hardware);
  auto all_nodes = *reinterpret_cast<const sockaddr_in6*>(Address::parse("ff02::1", 0)->raw());
  all_nodes.sin6_scope_id = interface;
  return send_packet(socket, packet, all_nodes);
}

// RFC 1071, of an even number of bytes.
uint16_t internet_checksum(std::string_view bytes) {
  uint32_t sum = 0;
  for (; !bytes.empty(); bytes.remove_prefix(2)) sum += from_raw_bytes<uint16_t>(bytes);
  while (sum > UINT16_MAX) sum = (sum & UINT16_MAX) + (sum >> 16);
  return static_cast<uint16_t>(~sum);
}

}  // namespace

Result<void> announce_address(uint32_t interface, const Address& address) {
  TRY(const std::string hardware, ethernet_address(interface));
  if (hardware.empty()) return {};
  return address.family() == AF_INET ? send_arp(interface, hardware, address_bytes(*address.raw()))
                                     : send_advertisement(interface, hardware, address);
}

Result<void> send_tickle_acks(const Address& address, const std::vector<file::NotedConnection>& connections) {
  TRY(const Fd socket, raw_socket_at(address, IPPROTO_TCP));
  for (const file::NotedConnection& connection : connections) {
    TRY(Address peer, Address::parse(connection.peer));
    tcphdr head{};
    head.th_sport = htons(connection.port);
    head.th_dport = htons(peer.port());
    head.th_off = sizeof head / 4;
    head.th_flags = TH_ACK;
    head.th_win = htons(1024);
    // The pseudo-headers of both IP versions have these parts, and their order doesn't change the sum.
    std::string summed(address_bytes(*address.raw()));
    summed.append(address_bytes(*peer.raw())).append(raw_bytes(Be16(IPPROTO_TCP))).append(raw_bytes(Be16(sizeof head)));
    head.th_sum = internet_checksum(summed.append(raw_bytes(head)));
    peer.set_port(0);
    (void)send_packet(socket, raw_bytes(head), *peer.raw(), peer.raw_size());  // Others may have a route.
  }
  return {};
}

}  // namespace cairn::node
