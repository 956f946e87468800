// Net: a simulated network, which carries SRPC between simulated reactors.
//
// It gives StreamEndpoint a byte stream as TCP would, so that the code which is tested is the code that runs: framing,
// flow control, partial sends and receives, the end of a stream.
//
// Faults, and why the system must survive them:
//   delay          each piece of a stream arrives after a random time, in order within the stream; so streams overtake
//                  each other, and messages arrive in pieces
//   full buffers   a direction holds few bytes: senders block in the middle of messages
//   lost           a connection breaks at any byte; what was under way arrives in part
//   cut            nothing passes between two nodes, in both directions, until healed; TCP would go on trying
//   one-way cut    bytes pass in one direction only, and no new connection comes about
//   firewall       the connections that one node makes to another carry nothing; those the other way work
//   small MTU      a stream between two nodes stops at its first large message; small ones pass until then
//   slow link      everything between two nodes arrives late
//   unplugged      a node is cut off from all others
//   silence        a node lost its power: its connections stay open at the other end, and nobody answers
//   held up        what a node sends arrives seconds later, also if the node has died by then
//   refused        nobody listens
// Excluded: damaged bytes (TCP's and our checksums; the reader's own tests damage them), duplicated or reordered bytes
// inside a stream (TCP).
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "mem/pool.h"
#include "reactor/scope.h"
#include "sim/simulator.h"
#include "srpc/server.h"
#include "srpc/transport.h"

namespace cairn::sim {

struct NetFaults {
  Duration delay_min = microseconds(5);
  Duration delay_max = microseconds(100);
  size_t buffer_bytes = 64 * 1024;  // of one direction: under way and not received
  size_t piece_bytes = 16 * 1024;   // the largest piece that is sent or received at a time
  uint32_t loss_ppm = 0;            // for each piece: the connection is lost with it
  bool one_sided = false;  // not a fault: the servers of connections made from now on move payload (net_moves.h)
};

class NetWire;

class Net {
 public:
  bool has_planted_bug = false;  // in clients' bundles (srpc/stream/output.h)

  using Node = uint32_t;

  explicit Net(Simulator& simulator) : simulator_(simulator) {}
  Net(const Net&) = delete;
  Net& operator=(const Net&) = delete;
  // All endpoints are gone.
  ~Net();

  void set_faults(const NetFaults& faults) { faults_ = faults; }
  const NetFaults& faults() const { return faults_; }

  // Makes a reactor known; all that is handed in outlives its endpoints.
  Node add_node(SimLoop& loop, mem::Pool& pool, Scope& scope);
  // A further reactor of the node, on the same loop. It shares the node's faults.
  void add_poll_group(Node node, mem::Pool& pool) { places_.at(node).poll_groups.push_back({&pool}); }
  // Connections to the node go to the server, until it is nullptr.
  void listen(Node node, srpc::Server* server, uint16_t poll_group = 0);
  // From a node to a node.
  std::unique_ptr<srpc::Connector> connector(Node from, Node to, uint16_t from_group = 0, uint16_t to_group = 0);

  void cut(Node a, Node b);
  void cut_one_way(Node from, Node to);
  void block_calls(Node from, Node to);
  void drop_large_packets(Node a, Node b) { small_mtu_.insert(std::minmax(a, b)); }
  void delay(Node a, Node b, Duration each_way) { delays_[std::minmax(a, b)] = each_way; }
  // Ends all of these.
  void heal(Node a, Node b);
  // On the connections that `from` has made to `to`: what it sends from now on arrives at `until`, and before a reset.
  void hold_up(Node from, Node to, Time until);
  void set_unplugged(Node node, bool unplugged);
  // In either direction.
  bool is_cut(Node a, Node b) const { return !passes(a, b) || !passes(b, a); }
  bool passes(Node from, Node to) const {
    return !cuts_.contains({from, to}) && (from == to || (!places_[from].unplugged && !places_[to].unplugged));
  }
  // All its present connections are dead from now on, and the other ends don't know.
  void silence(Node node);
  // Breaks all its connections, as the kernel does when it kills a process.
  void break_connections(Node node);
  // Breaks one of all, if there is one.
  void break_any();
  size_t connections() const { return wires_.size(); }
  // Payload that servers have moved.
  uint64_t pulls() const { return pulls_; }
  uint64_t pushes() const { return pushes_; }

 private:
  friend class NetConnector;
  friend class NetStream;
  friend class NetWire;

  struct PollGroup {
    mem::Pool* pool;
    srpc::Server* server = nullptr;
  };
  struct Place {
    SimLoop* loop;
    Scope* scope;
    std::vector<PollGroup> poll_groups;
    bool unplugged = false;
  };

  void cut_changed(Node a, Node b);

  Simulator& simulator_;
  NetFaults faults_;
  std::vector<Place> places_;
  std::set<std::pair<Node, Node>> cuts_;              // from, to
  std::set<std::pair<Node, Node>> blocked_;           // client, server
  std::set<std::pair<Node, Node>> small_mtu_;         // the lower number first
  std::map<std::pair<Node, Node>, Duration> delays_;  // likewise
  std::map<uint64_t, std::weak_ptr<NetWire>> wires_;  // by number: walked in that order
  uint64_t next_wire_ = 1;
  uint64_t pulls_ = 0;
  uint64_t pushes_ = 0;
};

}  // namespace cairn::sim
