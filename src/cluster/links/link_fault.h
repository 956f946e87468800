// LinkFault: what a node or client has found wrong with its calls to a node.
#pragma once

#include <string>

#include "base/id.h"
#include "base/time.h"

namespace cairn::cluster {

struct LinkFault {
  Id128 peer{};
  Duration since{};
  Duration latency{};    // zero: calls fail; else they are this slow
  std::string client{};  // the host of the gateway process or mount; empty: the caller is the reporting node

  bool is_down() const { return latency == Duration{}; }
  bool operator==(const LinkFault&) const = default;
};

}  // namespace cairn::cluster
