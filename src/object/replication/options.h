// How a reactor replicates buckets.
#pragma once

#include <cstdint>

#include "base/time.h"

namespace cairn {
class Alarms;
namespace remote {
class ClientFactory;
}
}  // namespace cairn

namespace cairn::object {

struct ReplicationOptions {
  // Both outlive the store.
  remote::ClientFactory* remotes = nullptr;  // null: versions stay pending
  Alarms* alarms = nullptr;
  // As the BucketWorker's, so that an idle reactor wakes once for both. The pauses after errors derive from it.
  Duration poll = seconds(4);
  // Longer than a request may take to land at a remote. S3 accepts a signature for 15 minutes.
  Duration recheck_delay = seconds(1000);
  // For the bodies of all requests to one remote, and so the size of the largest. Only an object of over 10,000 such
  // parts needs more. All remotes together get twice as much, so that a slow one does not stall the others.
  uint64_t buffer_bytes = uint64_t{32} << 20;
};

}  // namespace cairn::object
