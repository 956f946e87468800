#include "gateway/nfs/steering.h"

#include <linux/filter.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>

#include <array>
#include <cerrno>
#include <cstddef>

#include "base/big_endian.h"
#include "base/fd.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs {
namespace {

// Only the last four bytes of an address count. Multiplying spreads those that differ by a multiple of the reactors.
constexpr uint32_t kSpread = 0x9e37'79b1;
constexpr uint32_t kSpreadShift = 16;
constexpr uint32_t kLastWordAt = 12;

}  // namespace

uint32_t reactor_of(const Address& peer, uint32_t reactors) {
  return (load_be<4>(host_of(peer), kLastWordAt) * kSpread >> kSpreadShift) % reactors;
}

Result<void> steer_connections(const Address& at, uint32_t reactors) {
  if (reactors == 1) return {};
  const size_t source_at = at.family() == AF_INET ? offsetof(iphdr, saddr) : offsetof(ip6_hdr, ip6_src) + kLastWordAt;
  // The result is an index into the port's listeners: see socket(7).
  std::array<sock_filter, 5> code{
      {{BPF_LD | BPF_W | BPF_ABS, 0, 0, static_cast<uint32_t>(SKF_NET_OFF + static_cast<int>(source_at))},
       {BPF_ALU | BPF_MUL | BPF_K, 0, 0, kSpread},
       {BPF_ALU | BPF_RSH | BPF_K, 0, 0, kSpreadShift},
       {BPF_ALU | BPF_MOD | BPF_K, 0, 0, reactors},
       {BPF_RET | BPF_A, 0, 0, 0}}};
  const sock_fprog program{code.size(), code.data()};
  // The program belongs to the group of listeners, and stays when this one, which is the last, has left it.
  const Fd socket(::socket(at.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  const auto switch_on = [&socket](int level, int option) {
    const int on = 1;
    return ::setsockopt(socket.get(), level, option, &on, sizeof on) == 0;
  };
  const bool steered = switch_on(SOL_SOCKET, SO_REUSEADDR) && switch_on(SOL_SOCKET, SO_REUSEPORT) &&
                       (at.family() == AF_INET || switch_on(IPPROTO_IPV6, IPV6_V6ONLY)) &&
                       ::bind(socket.get(), at.raw(), at.raw_size()) == 0 && ::listen(socket.get(), 1) == 0 &&
                       ::setsockopt(socket.get(), SOL_SOCKET, SO_ATTACH_REUSEPORT_CBPF, &program, sizeof program) == 0;
  if (!steered) return error_from_errno(errno, "assign NFS connections to reactors");
  return {};
}

}  // namespace cairn::nfs
