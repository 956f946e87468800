#include "gateway/smb/ctdb_links.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <span>
#include <sstream>

namespace cairn::smb {
namespace {

// They take 1.4 s at the shortest timeout, and CTDB sends a keepalive each second.
constexpr unsigned kSilentRetransmissions = 3;

// The table prints an address as 32-bit words in the host's byte order.
std::string host_in_table(const std::string& host) {
  std::array<uint32_t, 4> words{};
  const bool is_ipv6 = host.contains(':');
  ::inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host.c_str(), words.data());
  return fmt::format("{:08X}:", fmt::join(std::span(words).first(is_ipv6 ? 4 : 1), ""));
}

CtdbLinks parse_ctdb_links(const Site& site, const std::string& table) {
  using State = CtdbLinks::State;
  const std::string own = host_in_table(site.ctdb_address);
  const std::string port = fmt::format("{:04X}", site.ctdb_port);
  std::vector<std::string> peers(site.ctdb_nodes.size());
  std::ranges::transform(site.ctdb_nodes, peers.begin(), [&](const auto& host) { return host_in_table(host) + port; });

  CtdbLinks links{.to_node = std::vector(peers.size(), State::closed)};
  std::istringstream lines(table);
  for (std::string line; std::getline(lines, line);) {
    if (!line.contains(port)) continue;
    std::string skipped;
    std::string local;
    std::string remote;
    unsigned state = 0;
    unsigned retransmissions = 0;
    unsigned probes = 0;  // in place of retransmissions, if this machine's own firewall drops the packets
    std::istringstream words(line);
    words >> skipped >> local >> remote >> std::hex >> state >> skipped >> skipped >> retransmissions;
    words >> skipped >> std::dec >> probes;
    if (!local.starts_with(own)) continue;
    links.listens = links.listens || (state == TCP_LISTEN && local == own + port);
    const auto peer = std::ranges::find(peers, remote);
    if (peer == peers.end() || (state != TCP_ESTABLISHED && state != TCP_SYN_SENT)) continue;
    const bool works = state == TCP_ESTABLISHED && retransmissions + probes < kSilentRetransmissions;
    State& link = links.to_node[peer - peers.begin()];
    link = std::max(link, works ? State::working : State::silent);
  }
  return links;
}

}  // namespace

CtdbLinks read_ctdb_links(const Site& site) {
  return parse_ctdb_links(site, read_file(site.ctdb_address.contains(':') ? "/proc/net/tcp6" : "/proc/net/tcp"));
}

}  // namespace cairn::smb
