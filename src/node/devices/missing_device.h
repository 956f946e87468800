// A device that the cluster map has and that can't be used: gone, dead, cut, overwritten. The node serves everything
// else, and what lies there is answered with `why`.
#pragma once

#include <cstdint>
#include <string>

#include "base/id.h"
#include "base/reason.h"
#include "base/status.h"

namespace cairn::node {

struct MissingDevice {
  Id128 id;
  std::string path;  // where it was last
  uint32_t shards = 0;
  uint32_t first_shard = 0;
  Error why;
  bool keys_complete = false;  // complete_keys.h

  // For clients and for logs: Errc::device_fenced, which nobody tries again by himself.
  Error answer() const {
    const Reason reason = why.code() == Errc::corrupt ? Reason::device_corrupt : Reason::none;
    return {Errc::device_fenced, reason, "device " + path + " is missing: " + why.message()};
  }
};

// Whether an error of opening a device says that the device is gone or broken. Everything else is something that stands
// in the way of a good device (another process, permissions, an old cairnd) and must be cured, not served around.
constexpr bool means_missing(Errc code) {
  switch (code) {
    case Errc::not_found:         // nothing there, or blank
    case Errc::already_exists:    // somebody else's data
    case Errc::invalid_argument:  // cut, or empty
    case Errc::corrupt:
    case Errc::io_error:
    case Errc::device_fenced:
      return true;
    default:
      return false;
  }
}

}  // namespace cairn::node
