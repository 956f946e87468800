#include "gateway/nfs/fence.h"

#include <netinet/tcp.h>

#include <cerrno>
#include <map>
#include <utility>

#include "base/fd.h"
#include "base/log.h"

namespace cairn::nfs {
namespace {

constexpr Duration kWatchInterval = milliseconds(500);

}  // namespace

bool has_left(Address address) {
  if (address.is_loopback()) return false;
  address.set_port(0);
  const Fd socket(::socket(address.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return socket && ::bind(socket.get(), address.raw(), address.raw_size()) != 0 && errno == EADDRNOTAVAIL;
}

Fence::Guarded::Guarded(Fence& fence, const Address& local, std::function<void()> close)
    : fence_(fence), local_(local), close_(std::move(close)) {
  fence.connections_.insert(this);
  if (fence.scope_.running() > 0) return;
  fence.awake_ = fence.loop_.now();
  fence.scope_.spawn(&Fence::watch, &fence);
}

bool Fence::is_outdated(int socket) {
  tcp_info info{};
  socklen_t size = sizeof info;
  return ::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
         milliseconds(info.tcpi_last_data_recv) > kMaxStall;
}

void Fence::check_for_stall() {
  const Duration stall = loop_.now() - std::exchange(awake_, loop_.now());
  if (stall <= kMaxStall || connections_.empty()) return;
  LOG(warn, "nfs: closing {} connections after a stall of {} s; their clients connect again", connections_.size(),
      stall.ns / seconds(1).ns);
  while (!connections_.empty()) connections_.extract(connections_.begin()).value()->close_();
}

void Fence::check_addresses() {
  std::map<Host, Address> addresses;
  for (const Guarded* connection : connections_) addresses.try_emplace(host_of(connection->local_), connection->local_);
  const std::set<Host> missed_before = std::exchange(missing_, {});
  for (const auto& [host, address] : addresses) {
    if (!has_left(address)) continue;
    // A late renewal takes it away for a moment.
    missing_.insert(host);
    if (!missed_before.contains(host)) continue;
    for (Guarded* connection : std::set(connections_)) {
      if (connections_.contains(connection) && host_of(connection->local_) == host) connection->close_();
    }
    on_address_left_(host);
  }
}

Task<void> Fence::watch() {
  while (co_await loop_.sleep(kWatchInterval, scope_.token())) {
    check_for_stall();
    check_addresses();
    if (connections_.empty()) break;
  }
}

}  // namespace cairn::nfs
