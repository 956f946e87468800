// InformedHosts: the hosts that have been told which volume is under one number of a target. Any other host that uses
// the number means a volume that a rollback has removed (docs/design/recovery.md).
//
// All reactors of a process share one, because a host may reconnect to any of them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string_view>
#include <vector>

namespace cairn::block {

// A thread-safe set of host names. When it is full, it evicts the one that was added least recently.
class RecentHosts {
 public:
  static constexpr size_t kCapacity = 4096;

  void add(std::string_view host);
  bool contains(std::string_view host) const;

 private:
  // cairn-allow(lock): a session takes it only until it has found its host
  mutable std::mutex mutex_;
  std::vector<uint32_t> hashes_;  // oldest first
};

struct InformedHosts {
  RecentHosts informed;
  RecentHosts refused;  // They have used the number before they were informed.
};

// By number: the volumes that a single node has attached since its start, to a target that is older.
using NewMembers = std::map<uint32_t, std::shared_ptr<InformedHosts>>;

}  // namespace cairn::block
