#include "srpc/rdma/qp_address.h"

#include <fmt/format.h>

#include <array>
#include <bit>
#include <string_view>

#include "srpc/rdma/slot.h"

namespace cairn::srpc::rdma {
namespace {

constexpr uint32_t k24Bits = 0xffffff;

std::string_view network_name(uint8_t link_layer) {
  constexpr std::array<std::string_view, 4> kNames = {"nothing", "InfiniBand", "RoCE", "iWARP"};
  return link_layer < kNames.size() ? kNames[link_layer] : "an unknown link layer";
}

Error nonsense(std::string_view what, uint64_t value) {
  return {Errc::protocol_error, fmt::format("rdma: the peer's {} has the invalid value {}", what, value)};
}

}  // namespace

Result<void> check_remote(const QpAddress& remote, const QpAddress& mine) {
  if (remote.version != QpAddress::kVersion) {
    return Error(Errc::unsupported, fmt::format("rdma: the peer's address has version {}, but this side supports {}",
                                                remote.version, QpAddress::kVersion));
  }
  if (remote.link_layer != mine.link_layer) {
    return Error(Errc::unsupported, fmt::format("rdma: this side is on {}, the peer on {}",
                                                network_name(mine.link_layer), network_name(remote.link_layer)));
  }
  if (remote.qpn.get() == 0 || remote.qpn.get() > k24Bits) return nonsense("queue pair", remote.qpn);
  if (remote.psn.get() > k24Bits) return nonsense("packet sequence number", remote.psn);
  if (remote.slots.get() < kMinSlots || remote.slots.get() > kMaxSlots) return nonsense("slot count", remote.slots);
  if (remote.slot_bytes.get() < kMinSlotBytes || remote.slot_bytes.get() > kMaxSlotBytes) {
    return nonsense("slot size", remote.slot_bytes);
  }
  if (remote.mtu.get() < 256 || remote.mtu.get() > 4096 || !std::has_single_bit(remote.mtu.get())) {
    return nonsense("MTU", remote.mtu);
  }
  if (remote.reads.get() == 0 || remote.reads.get() > 255) return nonsense("number of READs", remote.reads);
  if (remote.gid == decltype(remote.gid){}) return nonsense("GID", 0);
  return {};
}

}  // namespace cairn::srpc::rdma
