// PartitionWatch: decides which node stops Samba when two that run CTDB can't reach each other on its port.
//
// CTDB needs a link between each two nodes. Otherwise requests hang, a leader that is cut off keeps the cluster lock,
// and a node whose share modes the others have dropped goes on writing.
//
// The nodes share what they see as short leases at the system group's leader. The end of a broken link that has
// further broken links leaves, or else the one with the higher number. It stays out while packets to it are lost.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "client/client.h"
#include "gateway/smb/ctdb_links.h"

namespace cairn::smb {

class PartitionWatch {
 public:
  static constexpr Duration kInterval = milliseconds(500);

  PartitionWatch(const Clock& clock, client::Client& client) : clock_(clock), client_(client) {}

  // Once in each interval. A round that fails decides nothing.
  Task<void> run_round(Site site, CtdbLinks links, CancelToken cancel);
  // Why this node must not run Samba now, or "".
  const std::string& problem() const { return problem_; }

 private:
  struct Findings {
    std::vector<std::string> cut_from{};
    bool must_leave = false;
    bool is_unreachable = false;
  };

  Task<Result<void>> publish(const Site* site, const CtdbLinks* links, client::CallContext call);
  Task<Result<Findings>> compare(const Site* site, const CtdbLinks* links, client::CallContext call);

  const Clock& clock_;
  client::Client& client_;
  Time connected_by_ = Time::never();
  Time leaves_at_ = Time::never();
  Time returns_at_{};
  bool has_several_cuts_ = false;
  std::string problem_;
};

}  // namespace cairn::smb
