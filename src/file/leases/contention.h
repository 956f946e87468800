// Contention: the files whose leases have been recalled lately. While clients keep changing a file that they share, a
// lease on it would cost a recall for each change, and save nothing.
#pragma once

#include <cstdint>
#include <map>

#include "file/leases/messages.h"

namespace cairn::file {

class Contention {
 public:
  explicit Contention(const Clock& clock) : clock_(clock) {}

  void note_recall(uint64_t inode);
  // A request is about to change the file, and must not be starved by new leases. It calls this for as long as it
  // waits.
  void note_waiter(uint64_t inode);
  void note_change(uint64_t inode, Id128 client);
  // What the client may be granted. `needs_lease`: it caches the data in any case.
  LeaseKinds admit(uint64_t inode, Id128 client, bool needs_lease);
  void expire();

 private:
  struct File {
    Time until{};
    Time awaited_until{};
    Id128 last_client{};
    bool shared = false;  // since its last change
    uint32_t shared_changes = 0;
  };

  File* use(uint64_t inode, Id128 client);

  const Clock& clock_;
  std::map<uint64_t, File> files_;
};

}  // namespace cairn::file
