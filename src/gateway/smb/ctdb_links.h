// The state of CTDB's connections to its peers, from the kernel's table of sockets. CTDB itself notices a silent peer
// only when it drops that peer, and takes a probe of its port for a node that comes and goes.
#pragma once

#include <cstdint>
#include <vector>

#include "gateway/smb/plan.h"

namespace cairn::smb {

struct CtdbLinks {
  // closed: nothing listens there, or a firewall rejects it. silent: packets are lost.
  enum class State : uint8_t { closed, silent, working };

  bool listens = false;
  std::vector<State> to_node{};  // in the order of Site::ctdb_nodes
};

// Blocks.
CtdbLinks read_ctdb_links(const Site& site);

}  // namespace cairn::smb
