// Following long work on a node by its status.
#pragma once

#include <string>

#include "base/blocking_backoff.h"
#include "cli/admin_client.h"

namespace cairn::cli {

// Gets `path` again after each pause, while `goes_on` says so of the last response; that may also show the progress.
// Returns the last response, or the first failure.
template <typename GoesOn>
AdminClient::Answer follow_status(const AdminClient& client, const std::string& path, Duration pause,
                                  AdminClient::Answer status, GoesOn goes_on) {
  for (BlockingBackoff backoff({pause}, BlockingBackoff::kForever); status && goes_on(*status) && backoff.wait();)
    status = client.get(path);
  return status;
}

}  // namespace cairn::cli
