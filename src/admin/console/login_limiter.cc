#include "admin/console/login_limiter.h"

#include <netinet/in.h>

#include <algorithm>
#include <span>

#include "base/hex.h"
#include "reactor/address.h"

namespace cairn::admin {
namespace {

// An IPv6 host can choose any address of its /64.
std::string login_client_of(std::string_view peer) {
  const Result<Address> address = Address::parse(peer);
  if (!address || address->is_ipv4()) return std::string(peer.substr(0, peer.rfind(':')));
  const in6_addr& bytes = reinterpret_cast<const sockaddr_in6*>(address->raw())->sin6_addr;
  return to_hex(std::as_bytes(std::span(&bytes, 1)).first(8));
}

}  // namespace

std::optional<Duration> LoginLimiter::charge(std::string_view peer, Time now) {
  std::string client = login_client_of(peer);
  if (!paid_off_at_.contains(client) && paid_off_at_.size() >= kMaxClients) {
    std::erase_if(paid_off_at_, [now](const auto& item) { return item.second <= now; });
    if (paid_off_at_.size() >= kMaxClients) client.clear();
  }
  Time& paid_off = paid_off_at_.try_emplace(client, now).first->second;
  paid_off = std::max(paid_off, now);
  if (const Duration excess = paid_off - now - kInterval * (kBurst - 1); excess > Duration{}) return excess;
  paid_off = paid_off + kInterval;
  return std::nullopt;
}

void LoginLimiter::refund(std::string_view peer) {
  auto found = paid_off_at_.find(login_client_of(peer));
  if (found == paid_off_at_.end()) found = paid_off_at_.find("");
  if (found != paid_off_at_.end()) found->second.ns -= kInterval.ns;
}

}  // namespace cairn::admin
