// Member: a node's part in its cluster, put together: the watch over the others, the control loop, the answer to nodes
// that join, and what operators ask for. On the node's first reactor. On a single node it only plans the
// redundant groups, until init().
//
//   Member member(context);  member.register_with(server);   // before the reactor runs
//   member.start(plane, own, marks);                         // null on a single node
//   co_await member.close();
#pragma once

#include <set>
#include <string>

#include "cluster/addresses/address_manager.h"
#include "cluster/controller.h"
#include "cluster/health/health_metrics.h"
#include "cluster/operations.h"
#include "cluster/peer_watch.h"

namespace cairn::cluster {

// What the member needs of a single node, mainly to turn it into a cluster.
class Founder {
 public:
  struct Prepared {
    ControlPlane* plane = nullptr;  // outlives the member
    OwnAddress own;
    bool trusts_network = false;  // by the node's settings
  };
  // The node stops changing its map by itself, and stores the cluster's new secrets.
  virtual Task<Result<Prepared>> prepare() = 0;
  // After prepare(), always: takes it back unless the node's map is a cluster's by now.
  virtual Task<void> conclude() = 0;
  // Changes the map of a node that has formed no cluster.
  virtual Task<Result<void>> change_alone(std::function<void(control::ClusterMap&)> change) = 0;

 protected:
  ~Founder() = default;
};

class Member final : public Operations {
 public:
  // All outlive the member.
  struct Context {
    Reactor& reactor;
    OffloadPool& control_thread;
    Founder& founder;
    PeerWatch::Context watch;
    Witness::Node& witnessed;
    Alarms& alarms;
    std::function<void()> stop_node;
    std::function<Task<Result<BucketIndexes>>()> read_bucket_indexes;  // with a short timeout
  };
  explicit Member(const Context& context);
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  void register_with(srpc::Server& server);
  // `marks`: see Witness::start().
  void start(ControlPlane* plane, const OwnAddress& own, std::string_view marks);
  Task<void> close();

  // Controller::change, but it waits out an election in etcd.
  Task<Result<void>> change(MapChange change);

  bool etcd_member_failing() const { return controller_.etcd_member_failing(); }
  void distrust_etcd_member() { controller_.distrust_etcd_member(); }

  Task<Health> health() override;
  Task<Survey> survey() override { return controller_.survey(); }
  Task<Survey> survey_with_buckets() override;
  Task<Result<void>> reconfigure(std::function<Result<MapChange>(const Survey&)> prepare) override;
  Task<Result<void>> init(uint32_t replicas, bool trusted_network) override;
  Task<Result<uint32_t>> upgrade(bool force) override;
  Result<IssuedToken> token(Duration valid_for) override;
  Task<Result<Departed>> depart(std::string node, Departure how) override;
  Task<Result<void>> set_rebuild_rate(uint64_t bytes_per_second) override;
  Task<Result<void>> restore() override;
  // In recovery/member_recovery.cc.
  Task<Result<Recovery>> recover(RecoveryOptions options) override;
  Task<Result<uint32_t>> accept_loss(Id128 owner) override;
  // May be called before start() and after close(). Errors: as in recovery/hidden_writes.h.
  Task<Result<void>> check_may_sweep();
  const std::set<Id128>& unheard_witnesses() const { return witness_.unheard(); }
  // Errors: condition_failed, as check_dispensable() after a short wait.
  Task<Result<void>> wait_until_dispensable(Id128 owner);
  // Applies plan_write_off() for a short while, and returns the last survey. Errors: as change().
  Task<Result<Survey>> try_write_off(std::set<Id128> owners, bool lost);
  // Also fails as check_written_off() after that.
  Task<Result<void>> write_off(std::set<Id128> owners, bool lost);
  Task<Result<std::vector<control::NodeEntry>>> readdress(std::vector<std::string> addresses) override;

 private:
  Result<void> require_cluster() const;
  // A cluster, or a single node with redundant groups.
  Result<void> require_planner() const;
  // write_off() gives up those of the other pools, where that loses nothing.
  Task<Result<void>> give_up_positions(std::set<Id128> owners, std::set<control::PoolId> pools);
  Task<Result<uint32_t>> restart_groups_on(Id128 owner);
  uint64_t now_unix_s() const;
  Task<Result<Recovery>> prepare_recovery(RecoveryOptions options);
  Task<void> wait_for_leaders(RecoveryPlan plan);
  Task<Result<srpc::Message<srpc::None>>> on_join(srpc::CallContext& context,
                                                  srpc::Message<methods::JoinRequest> request);

  const Context context_;
  LocalNode& local_;
  PeerWatch peers_;
  Controller controller_;
  HealthMetrics health_metrics_;
  bool closed_ = false;
  ControlPlane* plane_ = nullptr;  // null: a single node, or closed
  Semaphore founding_;             // also held while a change is checked and applied
  Semaphore sweep_check_{context_.reactor, 1};
  Witness witness_;
  AddressManager addresses_;
};

}  // namespace cairn::cluster
