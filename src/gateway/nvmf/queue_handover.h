// QueueHandover: an I/O queue over TCP on its way to another reactor.
//
//   old reactor ──► the controller's reactor ──► new reactor
//   drains          notes the new place          starts the held commands
//
// The detour orders the queue before any message that its controller sends to the new place.
// Invariant: it holds no volume and no pool memory, so any thread may destroy it. That closes the connection.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "gateway/nvmf/batch.h"
#include "gateway/nvmf/connection.h"
#include "gateway/nvmf/io_queue.h"
#include "reactor/stream.h"

namespace cairn::nvmf {

struct QueueHandover {
  size_t to = 0;
  Time left_at{};
  uint64_t reservation_count = 0;  // of the changes that the old reactor had applied

  std::unique_ptr<Stream> stream;  // detached, between two PDUs
  Batch::Format format;

  Connection::Way way;
  std::unique_ptr<Dhchap> authenticator;
  uint32_t entries = 0;
  uint32_t answered = 0;
  bool flow_control = true;
  bool retry_delays = false;
  std::vector<Request> held;

  IoQueue::Identity identity;
  std::shared_ptr<QueueCounts> counts;
  block::QueueAffinity affinity;
  block::Target access;  // without volumes: the access list that last admitted the host
};

}  // namespace cairn::nvmf
