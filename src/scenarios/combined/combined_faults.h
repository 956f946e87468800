// CombinedFaults: the faults of one disk, node, link or clock, clean and partial, of which each seed draws some.
#pragma once

#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "scenarios/combined/combined_world.h"

namespace cairn::scenarios {

class CombinedFaults {
 public:
  enum class Part : uint8_t {
    node,  // its own clients may fail
    link,  // between the victim and one other node or the mount; the clients of both must be served
    data,  // it loses what it has stored, so the others must be whole
  };
  struct Kind {
    std::string_view name;
    Part part;
    void (CombinedFaults::*strike)(ClusterMachine& victim);
    std::string_view problem{};  // the code that health must show while it lasts
  };

  explicit CombinedFaults(CombinedWorld& world);

  // Any node, with a bias towards the volume manager's.
  ClusterMachine& draw_victim();
  // `others_whole`: no other node has a fault, or is catching up.
  const Kind& draw_kind(bool others_whole);
  void strike(const Kind& kind, ClusterMachine& victim);
  // Lets time pass, in which slow nodes stall.
  void run_for(Duration time);
  void repair();
  // Two nodes die at a moment at which the others have everything, and the operator recovers the cluster.
  void lose_quorum();
  bool has_rolled_back() const { return rolled_back_; }
  std::string to_string() const { return history_; }

 private:
  static std::span<const Kind> kinds();
  Net& net() { return world_.cluster.net; }
  Duration draw_ms(int64_t least, int64_t most);
  std::vector<Net::Node> others(const ClusterMachine& victim);
  Net::Node one_other(const ClusterMachine& victim);
  // Leaves the victim off. False: nobody has seen it get ahead of the snapshot, and it runs on.
  bool revert_to_snapshot(ClusterMachine& victim);
  void end(ClusterMachine& victim, ClusterMachine::End how);

  void kill(ClusterMachine& victim) { end(victim, ClusterMachine::End::kill); }
  void power_loss(ClusterMachine& victim) { end(victim, ClusterMachine::End::power_loss); }
  void freeze(ClusterMachine& victim) { victim.loop().freeze(seconds(60)); }
  void stutter(ClusterMachine& victim);
  void isolate(ClusterMachine& victim) { world_.cluster.isolate(victim); }
  void close_port(ClusterMachine& victim);
  void block_outgoing(ClusterMachine& victim);
  void shrink_mtu(ClusterMachine& victim);
  void slow_network(ClusterMachine& victim);
  void cut_link(ClusterMachine& victim) { net().cut(victim.address(), one_other(victim)); }
  void cut_link_one_way(ClusterMachine& victim) { net().cut_one_way(victim.address(), one_other(victim)); }
  void block_link(ClusterMachine& victim) { net().block_calls(one_other(victim), victim.address()); }
  void shrink_link_mtu(ClusterMachine& victim) { net().drop_large_packets(victim.address(), one_other(victim)); }
  void slow_link(ClusterMachine& victim) { net().delay(victim.address(), one_other(victim), draw_ms(40, 300)); }
  void cut_mount_link(ClusterMachine& victim) { net().cut(victim.address(), world_.cluster.gateway_address()); }
  void shrink_mount_mtu(ClusterMachine& victim) {
    net().drop_large_packets(victim.address(), world_.cluster.gateway_address());
  }
  void change_address(ClusterMachine& victim);
  void start_copy(ClusterMachine& victim);
  void hang_disk(ClusterMachine& victim);
  void slow_disk(ClusterMachine& victim);
  void fail_disk(ClusterMachine& victim);
  void fail_reads(ClusterMachine& victim);
  void corrupt_pages(ClusterMachine& victim);
  void corrupt_keys(ClusterMachine& victim);
  void replace_disk(ClusterMachine& victim);
  void roll_back(ClusterMachine& victim);
  void kill_with_late_writes(ClusterMachine& victim);
  void wrong_clock(ClusterMachine& victim);

  CombinedWorld& world_;
  Rng& rng_;
  struct Stutter {
    ClusterMachine* machine = nullptr;
    Duration stall{};
    Time next{};
  };
  std::optional<Stutter> stutter_;
  std::set<uint32_t> failed_disks_;
  std::vector<std::pair<ClusterMachine*, std::string>> corrupt_keys_;
  bool clock_was_wrong_ = false;
  bool rolled_back_ = false;
  bool pages_were_corrupted_ = false;
  std::string history_;
};

}  // namespace cairn::scenarios
