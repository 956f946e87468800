#include "tools/bench/vhost/front_end.h"

#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "gateway/vhost/virtio.h"

namespace cairn::bench {
namespace {

Error no_vhost_reply() {
  return {Errc::closed, "the back end doesn't respond; it serves one front end at a time, so stop its guest first"};
}

}  // namespace

Result<void> VhostFrontEnd::send_bytes(vhost::Request request, std::span<const std::byte> payload, int fd) {
  vhost::Header header{.request = static_cast<uint32_t>(request), .size = static_cast<uint32_t>(payload.size())};
  std::array<iovec, 2> vectors{{{&header, sizeof header}, {const_cast<std::byte*>(payload.data()), payload.size()}}};
  msghdr message{};
  message.msg_iov = vectors.data();
  message.msg_iovlen = vectors.size();
  alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(sizeof fd)> control{};
  if (fd >= 0) {
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    cmsghdr* rights = CMSG_FIRSTHDR(&message);
    rights->cmsg_len = CMSG_LEN(sizeof fd);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    std::memcpy(CMSG_DATA(rights), &fd, sizeof fd);
  }
  if (::sendmsg(socket(), &message, MSG_NOSIGNAL) < 0) return no_vhost_reply();
  return {};
}

template <typename T>
Result<void> VhostFrontEnd::send(vhost::Request request, const T& payload, int fd) {
  return send_bytes(request, std::as_bytes(std::span(&payload, 1)), fd);
}

template <typename T>
Result<T> VhostFrontEnd::receive(vhost::Request request) {
  vhost::Header header;
  if (::recv(socket(), &header, sizeof header, MSG_WAITALL) != sizeof header) return no_vhost_reply();
  if (vhost::Request{header.request} != request || header.size != sizeof(T)) {
    return Error(Errc::protocol_error, "the reply on this socket is not that of a vhost-user-blk back end");
  }
  T payload;
  if (::recv(socket(), &payload, sizeof payload, MSG_WAITALL) != sizeof payload) return no_vhost_reply();
  return payload;
}

Result<uint64_t> VhostFrontEnd::get(vhost::Request request) {
  TRY(send_bytes(request, {}, -1));
  return receive<uint64_t>(request);
}

Result<VhostFrontEnd> VhostFrontEnd::connect(const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof address.sun_path) return error_from_errno(ENAMETOOLONG, path);
  path.copy(address.sun_path, path.size());
  VhostFrontEnd front;
  front.socket_ = Fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const timeval timeout{.tv_sec = 10, .tv_usec = 0};
  for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
    ::setsockopt(front.socket(), SOL_SOCKET, option, &timeout, sizeof timeout);
  }
  if (::connect(front.socket(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    return error_from_errno(errno, "connecting to " + path + ", where 'cairn volume serve' must listen");
  }
  TRY(front.negotiate());
  return front;
}

Result<void> VhostFrontEnd::negotiate() {
  using enum vhost::Request;
  TRY(const uint64_t features, get(get_features));
  TRY(const uint64_t protocol,
      (features & vhost::kFeatureProtocol) != 0 ? get(get_protocol_features) : Result<uint64_t>(0));
  if ((protocol & vhost::kProtocolConfig) == 0) return Error(Errc::unsupported, "the back end is not a block device");
  TRY(send(set_protocol_features, protocol & (vhost::kProtocolConfig | vhost::kProtocolMultiQueue)));
  if ((protocol & vhost::kProtocolMultiQueue) != 0) {
    TRY(disk_.queues_max, get(get_queue_num));
  }
  TRY(send_bytes(set_owner, {}, -1));
  // Without the flush feature, a device must make each write durable.
  TRY(send(set_features, features & (vhost::kFeatureProtocol | vhost::kFeatureVersion1 | vhost::kFeatureBlockSize |
                                     vhost::kFeatureMultiQueue | vhost::kFeatureReadOnly)));
  constexpr uint32_t kWanted = offsetof(vhost::BlockConfig, physical_block_exponent);
  struct ConfigMessage {
    vhost::ConfigRange range{.bytes = kWanted};
    std::array<std::byte, kWanted> bytes{};
  };
  TRY(send(get_config, ConfigMessage{}));
  TRY(const auto reply, receive<ConfigMessage>(get_config));
  vhost::BlockConfig config;
  std::memcpy(&config, reply.bytes.data(), kWanted);
  disk_.bytes = config.sectors * vhost::kSectorBytes;
  const bool has_block_size = (features & vhost::kFeatureBlockSize) != 0 && config.block_bytes != 0;
  disk_.block_bytes = has_block_size ? config.block_bytes : vhost::kSectorBytes;
  disk_.read_only = (features & vhost::kFeatureReadOnly) != 0;
  return {};
}

Result<void> VhostFrontEnd::share_memory(int file, uint64_t bytes) {
  const struct {
    vhost::MemoryTable table;
    vhost::MemoryRegion region;
  } payload{{.region_count = 1}, {.bytes = bytes}};
  return send(vhost::Request::set_mem_table, payload, file);
}

Result<void> VhostFrontEnd::start_queue(const vhost::VringAddresses& addresses, uint32_t size, int kick, int call) {
  using enum vhost::Request;
  const uint32_t index = addresses.index;
  TRY(send(set_vring_num, vhost::VringState{index, size}));
  TRY(send(set_vring_base, vhost::VringState{index, 0}));
  TRY(send(set_vring_addr, addresses));
  TRY(send(set_vring_call, uint64_t{index}, call));
  TRY(send(set_vring_kick, uint64_t{index}, kick));
  return send(set_vring_enable, vhost::VringState{index, 1});
}

Result<void> VhostFrontEnd::synchronize() {
  TRY(get(vhost::Request::get_features));
  return {};
}

}  // namespace cairn::bench
