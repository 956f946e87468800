// ClusterAgent: connects the cluster's control work (cluster::Member) to this process: its reactors, devices and files.
// On reactor 0.
#pragma once

#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "admin/node_view.h"
#include "cluster/member.h"
#include "node/clock/clock_monitor.h"
#include "node/cluster/enrolment.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"

namespace cairn::node {

class DeviceRemover;
class NodeMap;
class StorageService;

class ClusterAgent final : public NodeService,
                           private cluster::LocalNode,
                           private cluster::Founder,
                           private cluster::Witness::Node {
 public:
  using HealthSource = std::function<void(cluster::NodeReport&)>;

  ClusterAgent(const NodeContext& node, Enrolment& enrolment, NodeMap& map, const StorageService& storage,
               DeviceRemover& remover);
  // Before start(). A source is also called before its own service has started, and after it has stopped.
  void add_health_source(HealthSource source) { health_sources_.push_back(std::move(source)); }

  Task<Result<void>> start() override;
  Task<void> drain() override;
  Task<void> stop() override;

  cluster::Operations& operations() { return member_; }
  ClockMonitor& clock() { return clock_; }
  bool is_removed() const { return removed_; }
  // The node has been removed, and nothing needs what is on its devices.
  bool may_erase_devices() const { return may_erase_devices_; }
  void set_rotating_keys(bool on) { is_rotating_keys_ = on; }
  // DeviceRemover::remove(). With redundancy, `lost` first gives up the groups that have no other replica.
  Task<Result<admin::DeviceRemoved>> remove_device(Id128 device, bool lost);

 private:
  const control::ClusterMap& map() const override;
  std::string map_update_for(uint64_t epoch) override;
  Task<Result<void>> adopt(control::ClusterMap map) override;
  Task<cluster::NodeReport> report() override;
  cluster::Secrets secrets() const override;
  bool is_rotating_keys() const override { return is_rotating_keys_; }
  Task<Result<Prepared>> prepare() override;
  Task<void> conclude() override;
  Task<Result<void>> change_alone(std::function<void(control::ClusterMap&)> change) override;

  Task<void> visit_hosts(std::function<void(replica::GroupHost&)> visit) override;
  Task<Result<void>> store_marks(std::string bytes) override;
  void on_directory_rolled_back() override { member_.distrust_etcd_member(); }

  Reactor& reactor() const { return node_.home(); }
  Task<void> on_other_reactors(std::function<Task<Result<void>>(StorageNode&)> step);
  Task<bool> is_drained();
  // Reactors know what has failed; since when is remembered here.
  void add_failure_times(cluster::NodeReport& report);

  const NodeContext& node_;
  Enrolment& enrolment_;
  NodeMap& map_;
  const StorageService& storage_;
  DeviceRemover& remover_;
  ClockMonitor clock_;
  cluster::Member member_;
  std::optional<OffloadPool> marks_thread_;  // the control thread may wait for etcd for many seconds
  std::vector<HealthSource> health_sources_;
  // By device and shard; for a replica, by zero, and member and group.
  std::map<std::pair<Id128, uint64_t>, Time> failed_since_;
  bool removed_ = false;
  bool may_erase_devices_ = false;
  bool stopping_ = false;
  bool is_rotating_keys_ = false;
};

}  // namespace cairn::node
