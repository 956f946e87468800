// SessionHandover: the offer of an idle session to the server of another reactor.
//
//   MaxCmdSN stops advancing ──► the commands complete ──► offer ──┬─► accepted: the new reactor opens the window
//                                                                  └─► refused: the old one does
//
// The old session stays listed until it has the response, so a refusal loses no unit attention.
// Invariant: the offer holds no volume and no pool memory, and only one reactor uses it at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "block/queue_affinity.h"
#include "gateway/iscsi/command_window.h"
#include "gateway/iscsi/parameters.h"
#include "gateway/iscsi/scsi/nexus.h"
#include "gateway/iscsi/server.h"
#include "reactor/stream.h"

namespace cairn::iscsi {

struct SessionHandover {
  uint64_t exports_version = 0;
  std::unique_ptr<Stream> stream;  // detached, between two PDUs; the server that accepts takes it
  std::string local;
  Server::SessionName name;
  Time last_received{};
  uint32_t stat_sn = 0;

  std::string target;
  SessionParameters agreed;
  CommandWindow window{0, 1};
  block::QueueAffinity affinity;
  scsi::Nexus::State nexus;
};

}  // namespace cairn::iscsi
