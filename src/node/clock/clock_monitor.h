// ClockMonitor: keeps the node's QuorumClock up to date, stores its state, and reports a jump. On reactor 0.
#pragma once

#include <string>

#include "cluster/clock/quorum_clock.h"
#include "reactor/offload.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::node {

class StorageNode;

class ClockMonitor {
 public:
  // All outlive the monitor.
  struct Context {
    Reactor& reactor;
    StorageNode& storage;
    OffloadPool& helper;
    cluster::QuorumClock& clock;
    const std::string& data_directory;
  };
  explicit ClockMonitor(const Context& context)
      : context_(context), saving_(context.reactor, 1), scope_(context.reactor) {}

  // Before the node talks to others or serves clients.
  Task<void> start();
  Task<void> close();
  // Ends the suspension after a jump. Returns the jump; zero if there was none. Errors: those of writing a file.
  Task<Result<Duration>> accept();

 private:
  std::string path() const { return context_.data_directory + "/clock"; }
  Task<void> watch();
  void update();
  Task<Result<void>> save();
  Task<void> save_or_log();

  const Context context_;
  std::string boot_id_;
  bool started_ = false;
  bool jumped_ = false;
  Time next_save_{};
  Semaphore saving_;
  Scope scope_;
};

}  // namespace cairn::node
