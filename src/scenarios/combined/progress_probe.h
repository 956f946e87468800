// ProgressProbe: a client of each service on each node, and a mount, which check that requests succeed while a fault
// lasts.
#pragma once

#include <array>
#include <optional>
#include <vector>

#include "scenarios/combined/combined_world.h"

namespace cairn::scenarios {

class ProgressProbe {
 public:
  // docs/operating/failures.md promises this.
  static constexpr Duration kLongestPause = seconds(15);

  explicit ProgressProbe(CombinedWorld& world)
      : world_(world), clients_(world.size()), mount_(world.cluster.gateway_loop()) {}
  ProgressProbe(const ProgressProbe&) = delete;
  ProgressProbe& operator=(const ProgressProbe&) = delete;
  ~ProgressProbe() { world_.cluster.sim.run(world_.cluster.gateway_loop(), &Scope::close, &mount_); }

  // Makes its bucket, volume and file.
  void prepare(Id128 file_system);
  // Starts the clients, once, on all nodes but that one.
  void expect_progress(std::optional<uint32_t> except);
  void expect_nothing();
  void check_pauses();

 private:
  struct Client {
    bool expected = false;
    Time succeeded{};
    Result<void> last{};
  };
  struct Service {
    const char* name;
    Task<Result<void>> (ProgressProbe::*request)(ClusterMachine* machine);
  };
  static const std::array<Service, 4> kServices;

  Task<Result<void>> make_bucket_and_file(ClusterMachine* machine);
  Task<void> keep_using(ClusterMachine* machine, size_t service);
  Task<void> keep_using_mount();
  void check_pause(const Client& client, const char* service, std::optional<uint32_t> node);
  Task<Result<void>> write_keys(client::Client* client, uint32_t writer, client::CallContext call);
  Task<Result<void>> use_groups(ClusterMachine* machine);
  Task<Result<void>> use_bucket(ClusterMachine* machine);
  Task<Result<void>> use_volume(ClusterMachine* machine);
  Task<Result<void>> use_file(ClusterMachine* machine);

  CombinedWorld& world_;
  Id128 file_system_;
  file::Node file_;
  std::vector<std::array<Client, 4>> clients_;  // by node and service
  Client mount_client_;
  Scope mount_;
};

}  // namespace cairn::scenarios
