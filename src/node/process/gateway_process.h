// GatewayProcess: a gateway to the volumes of a node that is elsewhere; cairnd with gateway.node.
//
//   start   lock the data directory ─► take the ports ─► ask the node for a number ─► a GatewayPart for each reactor
//           ─► join the node ─► hosts, monitoring ─► ready file
//
// It keeps nothing but its identity. In a cluster, gateway.node is only asked at the start, and a ClusterGateway takes
// the place of the link to it; also when the node forms a cluster later.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "base/rng.h"
#include "base/status.h"
#include "base/time.h"
#include "block/cluster_gateway.h"
#include "block/gateway_link.h"
#include "gateway/http/server.h"
#include "node/config/command_line.h"
#include "node/directory/data_directory.h"
#include "node/directory/ready_file.h"
#include "node/machine/resources.h"
#include "node/monitoring/monitor.h"
#include "node/monitoring/process_metrics.h"
#include "node/network/front.h"
#include "node/process/setup_reactor.h"
#include "node/reactors/gateway_part.h"
#include "reactor/held_port.h"
#include "reactor/stop_signals.h"

namespace cairn::node {

class GatewayProcess final : private block::GatewayReactors, private block::LeasedReactors, private VolumeControl {
 public:
  // Both outlive the process.
  GatewayProcess(const CommandLine& line, StopSignals& signals);
  GatewayProcess(const GatewayProcess&) = delete;
  GatewayProcess& operator=(const GatewayProcess&) = delete;
  // Stopped, or never started.
  ~GatewayProcess();

  // Returns when hosts are served and the ready file is written; waits for the node as long as it takes. After an
  // error, stop() takes down what came up.
  Result<void> start();
  void stop();

 private:
  const NodeSettings& settings() const { return line_.settings.values(); }
  Result<void> take_ports();
  Result<void> find_place();
  Task<Result<block::GatewayLink::Place>> ask_for_place(SetupReactor* setup);
  Result<void> make_parts();
  Result<void> serve();
  Result<void> announce();
  std::string metrics();

  template <typename T>
  T wait_for(std::future<T> future);
  GatewayPart& first() const { return *parts_.front(); }
  // On all parts, one after the other, from the first one's reactor.
  Task<void> visit(std::function<void(GatewayPart&)> step);
  Task<Result<void>> on_all(Step step) override;
  Task<void> begin(Id128 client) override;
  Task<void> lose() override;
  Task<void> bar() override;

  Task<Result<void>> on_each(ReactorStep step) override;
  Task<void> set_map(control::ClusterMap map);
  Task<void> note_served() { co_return served_->set(); }

  void make_links();
  block::Gateway own() const;
  bool joined() const { return in_cluster_ ? cluster_->health().has_value() : link_->joined(); }
  Task<Result<void>> reserve(Id128 volume, block::ReservationCommand command, Time deadline) override;
  Task<Result<void>> join_family(Id128 volume, Id128 relative, Time deadline) override;
  void retire_name(Id128 name) override { cluster_->retire_name(name); }
  // When the node has formed a cluster.
  Task<void> follow_into_cluster();
  Task<void> enter_cluster(control::ClusterMap map);
  Task<Result<void>> join();
  Task<void> leave();

  const CommandLine& line_;
  StopSignals& signals_;
  Machine machine_;
  SystemRng rng_;
  SystemWallClock wall_clock_;
  SystemClock clock_;
  Time started_;

  // In the order in which they come up; destroyed in the opposite one.
  std::optional<DataDirectory> directory_;
  Address node_;
  HeldPort admin_port_;
  HeldPort nvmf_port_;
  HeldPort iscsi_port_;
  VolumeAccess volume_access_;
  block::GatewayLink::Place place_;
  std::optional<Platform> platform_;
  std::optional<VolumeFront::Shared> volume_front_;
  std::vector<std::unique_ptr<GatewayPart>> parts_;
  std::optional<srpc::ChannelMetrics> channel_metrics_;
  std::optional<block::GatewayLink> link_;
  std::optional<block::ClusterGateway> cluster_;
  bool in_cluster_ = false;
  std::optional<Event> served_;  // by the cluster
  std::optional<Scope> converting_;
  std::optional<Monitor> monitor_;
  std::optional<Front<http::Server>> monitor_front_;
  std::optional<ProcessMetrics> metrics_;
  Endpoints endpoints_;
  std::atomic<bool> serving_{false};
};

}  // namespace cairn::node
