// RetryTable: makes a change happen once although its session has gone.
//
// A change has a request id that is made of its session, slot and sequence number, and the file system stores the ids
// that have succeeded. After a failover the client sends its calls again and is told NFS4ERR_BADSESSION, and then
// sends them a third time in a new session. This table sees the second copy, and gives its id to the third. It does
// the same for a change that got NFS4ERR_DELAY with an unknown outcome.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>

#include "base/id.h"
#include "base/time.h"
#include "gateway/nfs/v4/arguments.h"

namespace cairn::nfs::v4 {

// The lowest four bits of its first byte are zero, for operations that make several requests.
Id128 request_id_of(const args::Sequence& sequence, size_t index);

class RetryTable {
 public:
  struct Place {
    const RpcCall& call;
    const CompoundArguments& compound;
    const mem::BufChain& written;  // the data of a WRITE that came apart
    size_t index = 0;              // of the operation
  };

  explicit RetryTable(const Clock& clock) : clock_(clock) {}

  // The operation will come again. Only those are noted whose repetition would fail or undo a later change.
  void note(const Place& place, Id128 id);
  std::optional<Id128> take(const Place& place);

 private:
  struct Entry {
    Id128 id;
    Host host;
    Time until;
  };

  void forget_expired();

  const Clock& clock_;
  std::unordered_map<uint64_t, Entry> entries_;
  std::map<Host, size_t> counts_;  // exact after each cleaning
  Time next_cleaning_;
};

}  // namespace cairn::nfs::v4
