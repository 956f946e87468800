// SimHypervisor: a machine with one socket for a volume, a supervisor that restarts its daemon whenever it exits, and
// guests that compete for the socket. It checks that a guest reads what it wrote, and that none of its requests
// succeeds once a later guest's has.
//
// Faults: the machine freezes or is unplugged; a guest hangs, and keeps its ticket; the daemon is stopped or killed;
// the lock file is lost; a guest and its migrated copies all resume.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "scenarios/checkers/register_history.h"
#include "scenarios/guests/sim_daemon.h"

namespace cairn::scenarios {

struct SimGuest {
  uint32_t hypervisor = 0;
  Time hangs_until{};                                                  // never: its QEMU has gone
  std::optional<block::GuestTicket> ticket{};                          // none: it has not connected yet
  enum class State : uint8_t { running, stopping, stopped, booting };  // booting: no driver has started the disk
  State state = State::running;
  uint32_t digest = 0;  // of its queues at their last stop
  // For the checks.
  Time first_success = Time::never();
  bool replaced = false;
  uint64_t successes = 0;
  uint64_t errors = 0;
};

class SimHypervisor {
 public:
  // `guests` and `history` are shared by all hypervisors.
  SimHypervisor(ClusterWorld& world, uint32_t number, Id128 volume, std::deque<SimGuest>& guests,
                RegisterHistory& history);
  SimHypervisor(const SimHypervisor&) = delete;
  SimHypervisor& operator=(const SimHypervisor&) = delete;
  // Before the destruction.
  void stop();

  void freeze(Duration time) { loop_.freeze(time); }
  void set_unplugged(bool unplugged);
  // For the next daemons. Returns the previous setting.
  bool set_incoming(bool incoming) { return std::exchange(incoming_, incoming); }
  void lose_lock_file() { own_.identity = Id128::random(world_.rng); }
  // The supervisor starts the next daemon at `restart_at`.
  void end_daemon(bool kills, Time restart_at);

 private:
  Task<void> supervise();
  Task<void> serve(SimDaemon* daemon);
  SimGuest* accept(block::GuestSession& order);
  void stop_queues(block::GuestSession& session, SimGuest& guest);
  Task<Result<uint64_t>> read_value(SimDaemon* daemon);
  Task<Result<void>> write_and_read(SimDaemon* daemon, SimGuest* guest);

  ClusterWorld& world_;
  const uint32_t number_;
  std::deque<SimGuest>& guests_;
  RegisterHistory& history_;
  SimLoop loop_;
  Registry registry_;
  mem::Arena arena_;
  mem::Pool pool_;
  block::DirectClient own_;
  std::vector<std::unique_ptr<SimDaemon>> daemons_;  // the network remembers those that have ended
  bool incoming_ = false;
  bool unplugged_ = false;
  Time restart_at_ = Time::never();
  Scope scope_;
};

}  // namespace cairn::scenarios
