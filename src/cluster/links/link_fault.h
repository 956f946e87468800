// LinkFault: what one node has found wrong with its calls to another.
#pragma once

#include "base/id.h"
#include "base/time.h"

namespace cairn::cluster {

struct LinkFault {
  Id128 peer{};
  Duration since{};
  Duration latency{};  // zero: calls fail; else they are this slow

  bool is_down() const { return latency == Duration{}; }
  bool operator==(const LinkFault&) const = default;
};

}  // namespace cairn::cluster
