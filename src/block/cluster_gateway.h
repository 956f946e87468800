// ClusterGateway: a process's part in serving the volumes of a cluster, on its first reactor. Every node has one, and
// so has a separate gateway process. docs/design/volumes.md has the protocol.
//
//   watch loop    reads the roster ──▶ renews the lease on the own reactors and at all nodes, or ends the session
//   link loop     follows the manager that the roster names: joins it, and performs its steps (manager_link.cc)
//
// Invariants:
// - Only the watch loop changes the lease.
// - A session gets a lease only from reads that began after a manager confirmed it.
// - Hosts are dropped, and the next session starts, only after the last lease has expired.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "block/cluster/cluster_methods.h"
#include "block/cluster/cluster_records.h"
#include "block/cluster/lease_renewer.h"
#include "block/cluster_manager.h"
#include "block/leased_client.h"
#include "block/volume_host.h"
#include "replica/connectors.h"

namespace cairn::block {

// The reactors of a process, each with its volumes and their client.
class LeasedReactors {
 public:
  using ReactorStep = std::function<Task<Result<void>>(VolumeHost&, LeasedClient&)>;
  // On each reactor in turn; returns the first error.
  virtual Task<Result<void>> on_each(ReactorStep step) = 0;

 protected:
  ~LeasedReactors() = default;
};

class ClusterGateway final : private VolumeHosts {
 public:
  // All outlive the gateway.
  struct Context {
    Loop& loop;
    srpc::ChannelMetrics& metrics;
    mem::Pool& pool;
    replica::Connectors& connectors;
    const srpc::KeyRing* keys = nullptr;
    client::Client& client;  // for the system group; needs no lease
    LeasedReactors& reactors;
    Id128 identity;  // a node's id, or the gateway process's
    std::function<const control::ClusterMap&()> map;
    ClusterManager* manager = nullptr;                             // null: not a node
    std::function<Task<void>(control::ClusterMap)> take_map{};     // see LeaseRenewer
    std::function<Task<void>(uint16_t number)> on_first_served{};  // the volumes are known: hosts may connect
    std::function<void(const Error&)> on_refused{};                // of a direct client: see is_direct_refusal()
  };
  explicit ClusterGateway(Context context);
  ClusterGateway(const ClusterGateway&) = delete;
  ClusterGateway& operator=(const ClusterGateway&) = delete;

  enum class Hosts : bool { none, connected };
  // Returns without waiting for the cluster. A gateway without a number gets one. `connected`: the process has served
  // these volumes as a single node until now, and keeps its hosts.
  Task<void> start(Gateway own, Hosts hosts);
  // The process is about to stop: commands of hosts no longer wait for a cluster that is unavailable.
  void hurry();
  Task<void> close();

  // Why hosts can't use this gateway now, with the cure.
  Result<void> health() const;
  // LeasedClient's on_unknown.
  void retire_name(Id128 name);

  // As CatalogKeeper has them. A reservation is made exactly once, also across a change of the manager.
  Task<Result<void>> reserve(Id128 volume, ReservationCommand command, Time deadline);
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline);
  // Has the manager's node answer an admin request; waits some seconds for there to be one. Errors: unavailable
  // (nothing has happened), closed (the manager failed meanwhile, and the request isn't `read_only`).
  Task<Result<std::string>> ask_manager(std::string request, bool read_only);

 private:
  // The connection to the manager of one epoch, for one session.
  struct Link {
    uint64_t epoch = 0;
    std::shared_ptr<srpc::Channel> channel{};
    CancelSource over{};
    HostUpdate pieces{};
    bool joined = false;
  };
  struct RunningStep {
    explicit RunningStep(Loop& loop) : ended(loop) {}
    Event ended;
    Result<std::string> answer;
  };

  Task<Result<void>> on_all(Step step) override;
  std::shared_ptr<srpc::Channel> connect(const control::NodeEntry& node);

  Task<void> watch();
  void observe(const Roster& roster);
  // Empty: the session goes on.
  std::string why_end(const Result<Roster>& roster, bool was_listed) const;
  Task<void> renew(Time read_at);
  void drop_name(Id128 next);
  Task<void> publish_lease();
  Task<void> check_reactors();
  Task<void> end_session();
  Task<void> drop_hosts();

  // manager_link.cc
  Task<void> follow_managers();
  Task<Result<void>> find_number(CancelToken token);
  Task<Result<void>> join(Link* link);
  Task<void> serve(std::shared_ptr<Link> link);
  Task<void> run_step(std::shared_ptr<Link> link, std::shared_ptr<RunningStep> step, methods::StepKind kind,
                      std::string about, Time until);
  methods::WireSession wire_session() const;
  // Logged when it is another problem than the last one.
  void note_problem(const Error& error);

  Context context_;
  Gateway own_;
  std::optional<ManagerRecord> manager_;  // the latest that was read
  std::shared_ptr<Link> link_;            // null: between managers
  SessionId session_;
  bool listed_ = false;      // a manager has confirmed the session
  bool has_hosts_ = false;   // the volumes are open to hosts
  bool has_served_ = false;  // ever
  bool ending_ = false;      // the session
  bool hurried_ = false;
  bool closing_ = false;
  bool roster_readable_ = false;  // at the last attempt
  uint64_t drops_ = 0;            // how often hosts have been dropped
  Paths paths_;                   // as last told

  DataLease lease_;
  bool name_in_doubt_ = false;
  Time contact_{};     // all reactors ran, and the cluster answered
  Time granted_at_{};  // the roster was read
  Time managed_at_{};  // a manager answered
  std::optional<Error> problem_;

  Semaphore reserving_;
  uint64_t attempts_ = 0;
  Semaphore stepping_;  // a step of the last manager ends before one of the next starts
  Event wake_watch_;
  Event wake_link_;
  LeaseRenewer renewer_;
  Scope scope_;
};

}  // namespace cairn::block
