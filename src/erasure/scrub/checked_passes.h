// CheckedPasses: for each shard of a reactor, the number of scrub passes after which its parity was last checked. The
// system group stores them, so that a restart does not drop a pending check.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "erasure/fragment_client.h"

namespace cairn::erasure {

class CheckedPasses {
 public:
  explicit CheckedPasses(FragmentClient& client) : client_(client), scope_(client.loop()) {}

  // None: it has yet to be loaded. UINT64_MAX: nothing is stored, so no check is pending.
  std::optional<uint64_t> get(const control::ReplicaEntry& place);
  void set(const control::ReplicaEntry& place, uint64_t passes);
  // Loads and stores in the background. The next call repeats whatever fails.
  void poll();
  Task<void> close() { return scope_.close(); }

 private:
  struct Entry {
    std::optional<uint64_t> stored;
    std::optional<uint64_t> wanted;
  };

  Entry& entry_of(const control::ReplicaEntry& place);
  Task<void> run();
  Task<Result<void>> synchronize(std::string key, Entry* entry);

  FragmentClient& client_;
  std::map<std::string, Entry> entries_;  // Invariant: none is erased, so run() may keep its iterator.
  Scope scope_;
};

}  // namespace cairn::erasure
