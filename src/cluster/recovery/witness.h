// Witness: finds out whether this node's devices have gone back to an earlier state, and lets other nodes find out
// about theirs. Each node tells the others how far its journals are durable, and they remember it. A device that opens
// with less has lost writes or votes, and its replicas abstain until they have caught up.
//
//   A ── A's marks; what A remembers of B ──▶ B
//     ◀─ B's marks; what B remembered of A ──
//
// Invariants:
//   - Replicas exchange nothing with a node of the first map before that node has said what it remembers.
//   - They exchange nothing at all before each node has been tried once, or while one knows of a newer recovery.
//   - A node's new marks replace the evidence against it only after it has stored what follows from that evidence.
//
// On the node's first reactor. The gates of all reactors are closed before their groups open.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/alarms.h"
#include "cluster/recovery/journal_marks.h"
#include "replica/group_host.h"
#include "srpc/channel.h"
#include "srpc/server.h"

namespace cairn::cluster {

class Witness {
 public:
  class Node {
   public:
    virtual const control::ClusterMap& map() const = 0;
    // On each reactor in turn.
    virtual Task<void> visit_hosts(std::function<void(replica::GroupHost&)> visit) = 0;
    // Durably, and apart from the devices.
    virtual Task<Result<void>> store_marks(std::string bytes) = 0;
    // Only another node knew of a rollback, so the place of the stored marks has gone back too.
    virtual void on_directory_rolled_back() {}

   protected:
    ~Node() = default;
  };

  // All outlive the witness.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    replica::Connectors& connectors;
    const srpc::KeyRing* keys;
    Alarms& alarms;
    Node& node;
    Id128 id;
  };

  explicit Witness(const Context& context);

  void register_with(srpc::Server& server);
  // `stored`: what store_marks() got last, or "".
  void start(std::string_view stored);
  Task<void> close();

  // While the map has another address for this node, a copy of it may be voting in its name.
  void set_displaced(bool displaced) { displaced_ = displaced; }
  // A copy has had this node's place, and may have acknowledged writes that the devices here lack.
  void note_replaced() { replaced_ = true; }
  // The nodes of the first map that have not said what they remember of this one.
  const std::set<Id128>& unheard() const { return unheard_; }

 private:
  using Message = srpc::Message<srpc::None>;
  struct Peer {
    std::optional<MarksByDevice> told{};
    std::set<Id128> told_unheard{};
    std::set<Id128> unheard{};  // by that node
    Time next_call{};
    bool calling = false;
  };
  struct Journals {
    engine::JournalPosition position{};
    uint32_t shards = 0;
    bool behind = false;
  };

  Task<void> run();
  bool has_news_for(const Peer& peer) const;
  bool peer_awaits_witness() const;
  void call_peers();
  Task<void> call(control::NodeEntry node, Peer* peer);
  Task<Result<void>> exchange(Id128 node, srpc::Channel* channel);
  Task<Result<Message>> on_marks(srpc::CallContext& context, Message request);
  JournalMarks marks_for(const Id128& node) const;
  Task<Result<Message>> pack(JournalMarks marks);
  Task<Result<void>> take(JournalMarks marks);

  // These hold `turn_`.
  Task<void> examine();
  Task<std::map<Id128, Journals>> read_journals();
  std::optional<Id128> find_witness(const Id128& device, const engine::JournalPosition& position);
  Task<void> distrust(Id128 device);
  Task<void> update_gate();
  void note_votes_possible();
  Task<void> guard_against_votes(Id128 device, JournalMark opened);

  Task<void> store();
  void follow_map();

  uint64_t run_of(const engine::JournalPosition& position) const { return incarnation_ + position.at_open; }

  const Context context_;
  srpc::ChannelMetrics metrics_;
  const uint64_t incarnation_;
  JournalMarks marks_;
  JournalMarks stored_;
  std::map<Id128, std::map<Id128, JournalMark>> evidence_;  // not examined yet, by own device and witness
  std::set<std::pair<Id128, uint64_t>> rolled_back_runs_;
  MarksByDevice opened_;      // own devices, with their positions at that time
  MarksByDevice voted_from_;  // those of them that have been trusted while another node could be reached
  std::set<std::pair<Id128, uint64_t>> guarded_runs_;  // of other nodes' devices
  std::set<std::pair<Id128, uint64_t>> ended_runs_;    // of other nodes' devices
  std::map<Id128, Peer> peers_;
  std::set<Id128> untried_;
  std::set<Id128> unheard_;
  uint64_t needed_epoch_ = 0;
  uint64_t followed_epoch_ = 0;
  replica::PeerGate gate_{.closed = true};
  bool displaced_ = false;
  bool replaced_ = false;
  bool open_ = false;
  bool storing_ = false;
  Semaphore turn_;
  Scope scope_;
};

}  // namespace cairn::cluster
