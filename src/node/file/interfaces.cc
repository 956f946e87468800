#include "node/file/interfaces.h"

#include <fmt/format.h>
#include <ifaddrs.h>
#include <linux/capability.h>
#include <linux/inet_diag.h>
#include <linux/rtnetlink.h>
#include <linux/sock_diag.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <memory>
#include <string>

#include "base/fd.h"
#include "node/file/address_bytes.h"

namespace cairn::node {
namespace {

// A request to the kernel, and its replies: see netlink(7).
class NetlinkCall {
 public:
  template <typename Body>
  NetlinkCall(uint16_t type, uint16_t flags, const Body& body) {
    const nlmsghdr head{0, type, static_cast<uint16_t>(NLM_F_REQUEST | flags), 1, 0};
    request_.append(raw_bytes(head)).append(raw_bytes(body));
  }

  void add(uint16_t type, std::string_view value) {
    request_.append(raw_bytes(rtattr{static_cast<uint16_t>(RTA_LENGTH(value.size())), type})).append(value);
  }

  // Calls `take` with the body of each reply.
  template <typename Take>
  Result<void> run(int protocol, Take take) {
    const auto size = static_cast<uint32_t>(request_.size());
    request_.replace(0, sizeof size, raw_bytes(size));
    const Fd socket(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, protocol));
    if (!socket || ::send(socket.get(), request_.data(), size, 0) < 0) return error_from_errno(errno, "netlink");
    for (std::string buffer(32 << 10, '\0');;) {
      const ssize_t received = ::recv(socket.get(), buffer.data(), buffer.size(), 0);
      if (received < 0) return error_from_errno(errno, "netlink");
      for (std::string_view rest(buffer.data(), static_cast<size_t>(received)); rest.size() >= sizeof(nlmsghdr);) {
        const auto head = from_raw_bytes<nlmsghdr>(rest);
        const std::string_view body = rest.substr(0, std::max<size_t>(head.nlmsg_len, sizeof head)).substr(sizeof head);
        if (head.nlmsg_type == NLMSG_DONE || head.nlmsg_type == NLMSG_ERROR) {
          const int error = -from_raw_bytes<int>(body);
          return error == 0 ? Result<void>() : error_from_errno(error, "the kernel refused it");
        }
        take(body);
        rest.remove_prefix(std::min<size_t>(rest.size(), NLMSG_ALIGN(sizeof head + body.size())));
      }
    }
  }

 private:
  std::string request_;
};

NetlinkCall address_change(uint16_t type, uint16_t flags, uint32_t interface, const Address& address) {
  const std::string_view bytes = address_bytes(*address.raw());
  // Detecting duplicates would keep an IPv6 address unusable for a second.
  const ifaddrmsg body{static_cast<uint8_t>(address.family()), static_cast<uint8_t>(bytes.size() * 8),
                       static_cast<uint8_t>(address.family() == AF_INET6 ? IFA_F_NODAD : 0), RT_SCOPE_UNIVERSE,
                       interface};
  NetlinkCall call(type, flags | NLM_F_ACK, body);
  call.add(IFA_LOCAL, bytes);
  call.add(IFA_ADDRESS, bytes);
  return call;
}

bool is_all_ones(std::string_view bytes) { return bytes.find_first_not_of('\xff') == std::string_view::npos; }

// The bits that the mask has, or the others.
std::string masked(std::string_view bytes, std::string_view mask, bool inverted = false) {
  std::string result(bytes);
  for (size_t i = 0; i < result.size(); ++i) result[i] = static_cast<char>(result[i] & (inverted ? ~mask[i] : mask[i]));
  return result;
}

}  // namespace

Result<uint32_t> interface_for(const Address& address) {
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return error_from_errno(errno, "list the network interfaces");
  const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> list(first, &::freeifaddrs);
  const std::string_view wanted = address_bytes(*address.raw());
  uint32_t found = 0;
  for (const ifaddrs* one = first; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || one->ifa_netmask == nullptr || one->ifa_addr->sa_family != address.family())
      continue;
    const std::string_view own = address_bytes(*one->ifa_addr);
    const std::string_view mask = address_bytes(*one->ifa_netmask);
    if (is_all_ones(mask) || masked(own, mask) != masked(wanted, mask)) continue;
    if (own == wanted) return Error(Errc::invalid_argument, fmt::format("it is the address of {}", one->ifa_name));
    const std::string host = masked(wanted, mask, true);
    if (host == std::string(host.size(), '\0') || host == masked(std::string(host.size(), '\xff'), mask, true))
      return Error(Errc::invalid_argument, "it is the first or the last address of its network");
    if (found == 0 && (one->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) == IFF_RUNNING)
      found = ::if_nametoindex(one->ifa_name);
  }
  if (found == 0) return Error(Errc::invalid_argument, "no interface that is up has an address in its network");
  return found;
}

Result<void> check_network_rights() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, 2> sets{};
  constexpr uint32_t kNeeded = 1U << CAP_NET_ADMIN | 1U << CAP_NET_RAW;
  if (::syscall(SYS_capget, &header, sets.data()) == 0 && (sets[0].effective & kNeeded) == kNeeded) return {};
  return Error(Errc::invalid_argument,
               "cairnd lacks CAP_NET_ADMIN or CAP_NET_RAW; docs/guide/nfs.md says how to grant them");
}

Result<void> add_address(uint32_t interface, const Address& address, uint32_t lifetime_seconds) {
  NetlinkCall call = address_change(RTM_NEWADDR, NLM_F_CREATE | NLM_F_REPLACE, interface, address);
  // It is never preferred, which keeps IPv6 from choosing it as a source.
  call.add(IFA_CACHEINFO, raw_bytes(ifa_cacheinfo{0, lifetime_seconds, 0, 0}));
  return call.run(NETLINK_ROUTE, [](std::string_view) {});
}

Result<void> remove_address(uint32_t interface, const Address& address) {
  return address_change(RTM_DELADDR, 0, interface, address).run(NETLINK_ROUTE, [](std::string_view) {});
}

std::vector<file::NotedConnection> list_connections(const Address& address, uint16_t first_port) {
  const std::string_view wanted = address_bytes(*address.raw());
  const inet_diag_req_v2 request{static_cast<uint8_t>(address.family()), IPPROTO_TCP, 0, 0, 1U << TCP_ESTABLISHED, {}};
  std::vector<file::NotedConnection> connections;
  // Without the list, idle clients only notice a failover later.
  (void)NetlinkCall(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, request).run(NETLINK_SOCK_DIAG, [&](std::string_view body) {
    const inet_diag_sockid id = from_raw_bytes<inet_diag_msg>(body).id;
    if (!raw_bytes(id.idiag_src).starts_with(wanted)) return;
    const Address peer = address_from_bytes(raw_bytes(id.idiag_dst).substr(0, wanted.size()), ntohs(id.idiag_dport));
    connections.push_back({peer.to_string(), ntohs(id.idiag_sport)});
  });
  std::ranges::partition(connections, [first_port](const auto& one) { return one.port == first_port; });
  connections.resize(std::min(connections.size(), file::kMaxNotedConnections));
  return connections;
}

}  // namespace cairn::node
