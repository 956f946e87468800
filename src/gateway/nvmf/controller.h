// Controller: what a host has connected to, on the reactor of its admin queue. Its I/O queues may be anywhere; it knows
// where, and ends them when it ends.
//
//   connected ──CC.EN=1──► ready ──CC.EN=0, or CC.SHN──► its I/O queues end ──► connected
//       └───────────────── the admin connection ends, or no keep-alive in time: all queues end
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "block/known_volumes.h"
#include "gateway/nvmf/events.h"
#include "gateway/nvmf/failover_deadline.h"
#include "gateway/nvmf/log_pages.h"
#include "gateway/nvmf/queue.h"
#include "gateway/nvmf/queue_counts.h"
#include "gateway/nvmf/subsystem.h"
#include "reactor/timer.h"

namespace cairn::nvmf {

class Server;

// An I/O queue that wants to belong to a controller.
struct JoinRequest {
  uint16_t controller_id = 0;
  uint16_t queue_id = 0;
  std::string nqn{};
  Host host{};
  size_t server = 0;        // where its connection is
  uint64_t connection = 0;  // its number there
  std::shared_ptr<QueueCounts> counts{};
};
// Status, and for invalid parameters which one it was.
struct JoinAnswer {
  Status status{};
  uint32_t result = 0;
  std::string target{};         // the controller's
  std::string why{};            // it was refused, for the log; empty: the status says it
  block::KnownVolumes known{};  // to the controller
  bool retry_delays = false;
  bool host_identifies = false;
};

class Controller {
 public:
  struct Identity {
    uint16_t id = 0;
    std::string nqn{};
    std::string target{};  // empty: discovery
    Host host{};
    Transport transport = Transport::tcp;
    block::Origin from = block::Origin::foreign;
    Duration keep_alive{};  // zero: not wanted
    std::vector<Address> addresses{};
    uint64_t connection = 0;  // of the admin queue
    std::string peer{};

    bool from_loopback() const { return addresses.empty() || addresses.front().is_loopback(); }
  };
  Controller(Server& server, Identity identity);
  Controller(const Controller&) = delete;
  Controller& operator=(const Controller&) = delete;
  ~Controller();

  const Identity& identity() const { return identity_; }
  bool ready() const { return (status_ & 1) != 0; }
  bool is_discovery() const { return identity_.target.empty(); }
  ControllerView view() const;
  // None: it serves no target.
  std::optional<block::HostSession> session() const;

  IdentifyResult identify(const IdentifyRequest& request);
  Answer property_get(const Command& command) const;
  Answer property_set(const Command& command);
  Answer get_log_page(const Command& command);
  Answer get_features(const Command& command) const;
  Answer set_features(const Command& command, const std::vector<std::byte>& data);

  // What Set Features "reservation persistence" means for a volume; nullopt: it's another feature.
  struct PersistenceChange {
    std::shared_ptr<block::Volume> volume;
    block::ReservationCommand command;
  };
  std::optional<PersistenceChange> persistence_change(const Command& command) const;

  AsyncEvents& events() { return events_; }
  // Any command tells that the host is alive.
  void note_life(const Command& command);
  void note_keep_alive();

  JoinAnswer join(const JoinRequest& request);
  void left(uint16_t queue_id, size_t server, uint64_t connection);
  // Notes where the queue goes. False: it has been ended.
  bool relocate(QueueHandover& handover);
  void end_io_queues();
  // Whether a command of one of its queues ends because of this; then it has.
  Task<bool> abort(uint16_t queue_id, uint16_t command_id);

  // Exports have changed. False: this host has no business here any more.
  bool look_at_exports();
  void look_at_paths();
  void on_reservation(Id128 volume, const std::vector<block::ReservationNotice>& notices);

 private:
  struct IoQueue {
    size_t server;
    uint64_t connection;
    std::shared_ptr<QueueCounts> counts;
  };
  struct Seen {
    Id128 id;
    uint64_t bytes;
    bool read_only;
    uint16_t ana_group;  // Its change is an ANA event, and no change of the namespace.
    bool operator==(const Seen& other) const {
      return id == other.id && bytes == other.bytes && read_only == other.read_only;
    }
  };

  const block::Target* target() const { return visible_.get(); }
  std::map<uint32_t, Seen> namespaces() const;
  IdentifyResult list_without_new_namespaces(const IdentifyRequest& request);
  std::array<block::PathState, block::Paths::kGroups> path_states() const;
  // Where hosts find what this server serves.
  std::vector<Port> ports() const;
  void arm_keep_alive();
  void restart_keep_alive();
  void publish_failover_deadline();
  void check_acknowledgement();
  void on_silence();
  void request_rescan();
  // Less one.
  uint32_t queue_count() const;
  Page log_page(uint8_t log, const Command& command);
  static IoTotals totals_with(IoTotals totals, const QueueCounts& counts);

  Server& server_;
  Identity identity_;
  std::string registrant_;
  Time since_;
  uint32_t configuration_ = 0;  // CC
  uint32_t status_ = 0;         // CSTS
  std::map<uint16_t, IoQueue> io_queues_;
  std::optional<uint32_t> queue_count_;          // less one, as Set Features has allocated them
  IoTotals past_;                                // of queues that have ended
  std::map<uint32_t, uint32_t> features_;        // those that only have to be remembered
  std::map<uint32_t, uint32_t> masked_notices_;  // of reservations, by namespace
  bool retry_delays_ = false;                    // the host wants them
  bool host_identifies_ = false;                 // it has sent an Identify command
  bool has_listed_namespaces_ = false;
  AsyncEvents events_;
  std::shared_ptr<const block::Target> looked_at_;  // null only for discovery
  block::KnownVolumes known_;
  std::shared_ptr<const block::Target> visible_;  // of that; also null when the target has been removed
  std::map<uint32_t, Seen> seen_;
  std::set<uint32_t> changed_;
  std::array<block::PathState, block::Paths::kGroups> path_states_;
  uint64_t path_changes_ = 1;
  std::deque<ReservationEntry> reservations_;
  uint64_t reservation_number_ = 0;
  Timer silence_;
  FailoverDeadline failover_;
  Timer acknowledgement_poll_;
  Time scans_until_{};  // the host may still be adding a namespace that it has identified
  Timer second_path_notice_;
  Timer rescan_notice_;  // armed while the host is owed the scan that was refused
};

}  // namespace cairn::nvmf
