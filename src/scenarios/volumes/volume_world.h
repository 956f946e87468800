// VolumeWorld: a cluster whose nodes all serve volumes, and the paths by which multipath hosts reach them.
//
// A host sends a command down one path and waits. It takes another path when the connection ends, or when the node has
// been silent for 5 s; the node doesn't hear of that, and may still find the command. An unplugged node is silent, too,
// and gets what was sent to it when it is plugged in again.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "scenarios/volumes/volume_node.h"

namespace cairn::scenarios {

class VolumeWorld {
 public:
  // A slot is one page, filled with one number. Slots are spread over a volume's chunks.
  static constexpr uint32_t kSlotBytes = 4096;

  VolumeWorld(const RunInput& input, const ClusterWorld::Shape& shape);
  VolumeWorld(const VolumeWorld&) = delete;
  VolumeWorld& operator=(const VolumeWorld&) = delete;
  ~VolumeWorld();

  uint32_t size() const { return cluster.shape.machines; }
  // Null: it doesn't run.
  VolumeNode* node(uint32_t number) { return paths_.at(number).node.get(); }
  void start(uint32_t number, VolumeNode::Hosts hosts = VolumeNode::Hosts::none);
  void stop(uint32_t number, ClusterMachine::End how);
  void stop_all(ClusterMachine::End how);
  void unplug(uint32_t number);
  // The node's requests to the others arrive only after this time, even if it dies before.
  void hold_up(uint32_t number, Duration time);
  // Mends all cuts, and plugs all nodes in.
  void heal();
  std::optional<uint32_t> manager();
  // All nodes that run serve, and one of them manages.
  bool wait_until_served(Duration limit);

  // What a host can ask of a node. It brings a number, or an error.
  using Command = std::function<Task<Result<uint64_t>>(VolumeNode&)>;
  static Command write(std::string volume, uint32_t slot, uint64_t value, std::string host = {});
  static Command read(std::string volume, uint32_t slot);
  static Command compare_and_write(std::string volume, uint32_t slot, uint64_t expected, uint64_t value);
  static Command reserve(std::string volume, block::ReservationCommand command);
  static Command admin(std::string command);
  // Mostly with a random width.
  Command create(const std::string& volume);
  // A split that brings a volume nearer to its width. The scenario makes it, so that faults can meet it.
  struct Widening {
    engine::GroupId group;
    uint32_t cut = 0;
  };
  std::optional<Widening> next_widening();

  // On the hosts' loop. None: the path has failed, and nobody knows what became of the command. A path that is known to
  // be down answers stale_epoch at once.
  Task<std::optional<Result<uint64_t>>> send(uint32_t path, Command command);
  // The same from outside the simulation, to its end; a failed path is `closed`.
  Result<uint64_t> call(uint32_t path, Command command);
  SimLoop& hosts_loop() { return cluster.gateway_loop(); }

  ClusterWorld cluster;

 private:
  struct Path {
    std::unique_ptr<VolumeNode> node;
    uint32_t incarnation = 0;
    bool dead = false;  // its connections were reset
    bool unplugged = false;
    Time alive_at{};
  };
  using Answer = std::shared_ptr<std::optional<Result<uint64_t>>>;
  static Task<void> execute(VolumeNode* node, Command command, Answer answer);
  Task<void> answer_pings(uint32_t number);
  Task<void> deliver_later(uint32_t number, std::function<Task<void>()> command);
  void begin_stop(uint32_t number, ClusterMachine::End how);
  void finish_stop(uint32_t number, ClusterMachine::End how);

  std::vector<Path> paths_;
  Scope deliveries_;
};

}  // namespace cairn::scenarios
