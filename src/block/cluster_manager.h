// ClusterManager: makes a node's VolumeManager the cluster's for a term, when it is elected, and keeps the roster of
// gateways meanwhile. docs/design/volumes.md has the protocol.
//
//   candidate ──▶ stores the next epoch ──▶ loads roster and catalog ──▶ all listed sessions rejoin or are fenced
//       ▲                                                                          │ changes, cleaning
//       └──────────── a later epoch appears, or a batch's outcome stays unknown ◀──┘
//
// Invariant: a session leaves the roster, and the manager stops waiting for it, only when it can't reach data any more.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "block/cluster/cluster_methods.h"
#include "block/cluster/cluster_records.h"
#include "block/direct/takeovers.h"
#include "block/gateways/remote_gateway.h"
#include "block/volume_manager.h"
#include "control/cluster_map.h"
#include "srpc/server.h"

namespace cairn::block {

class ClusterManager {
 public:
  // All outlive the manager.
  struct Context {
    Loop& loop;
    client::Client& client;
    Id128 node;
    std::function<const control::ClusterMap&()> map;
    // Answers an admin request that a node has forwarded.
    std::function<Task<std::string>(std::string request)> admin{};
    // The node seems to have a fault; it is known to, and leaves its roles to others.
    std::function<bool()> is_suspect = [] { return false; };
    std::function<bool()> is_demoted = [] { return false; };
  };
  explicit ClusterManager(Context context)
      : context_(std::move(context)), wake_(context_.loop), term_ended_(context_.loop), scope_(context_.loop) {}
  ClusterManager(const ClusterManager&) = delete;
  ClusterManager& operator=(const ClusterManager&) = delete;

  // At poll group 0, before it serves. The manager outlives the server's calls.
  void register_with(srpc::Server& server);
  // `volumes` is idle (VolumeManager::end_term), and outlives this.
  void start(VolumeManager& volumes);
  // The process is about to stop, and first waits for its catalog changes. These wait for a silent gateway until it is
  // fenced or the term ends, so from now on a manager that cannot fence resigns.
  void prepare_stop() { stopping_ = true; }
  // Before the node's gateway leaves: the cleaner works under its lease.
  void stop_cleaning();
  Task<void> close();

  // What the node's gateway knows, after each read of the roster.
  struct View {
    std::optional<ManagerRecord> manager{};
    bool is_gateway = false;  // only a gateway has a lease for the manager's work on chunks
    bool survivor = false;    // it has served volumes since the process started
    Paths paths{};
  };
  // `elected` is set when this node has changed the roster's manager.
  void observe(View view, Event& elected);
  // Returns when no term of an earlier epoch is left on this node.
  Task<void> yield_to(uint64_t epoch);
  // It manages, and makes changes.
  bool managing() const { return term_ != nullptr && term_->open && !term_->scope.token().cancelled(); }

 private:
  template <typename M>
  using Reply = Task<Result<srpc::Message<typename M::Reply>>>;
  template <typename M>
  using Request = srpc::Message<typename M::Request>;

  // A session in the roster.
  struct Member {
    Member(Loop& loop, const SessionRecord& its_record) : record(its_record), dropped(loop), joining(loop) {}
    const SessionRecord record;
    std::optional<RemoteGateway> remote;  // none: it hasn't joined this manager
    bool inherited = false;               // from the last manager, and not yet up to date
    bool lease_over = false;              // by its own word
    bool is_node = false;
    Id128 identity{};
    uint32_t silent_ticks = 0;
    uint64_t last_attempt = 0;  // of a reservation
    Event dropped;
    Scope joining;  // its token also ends the session's waiting calls
  };
  struct Term {
    Term(Loop& loop, const ManagerRecord& its_record) : record(its_record), changed(loop), scope(loop) {}
    const ManagerRecord record;
    std::map<SessionSlot, std::shared_ptr<Member>> members;
    std::map<Id128, SessionSlot> direct_slots;  // by process, which is all that a direct client's calls name
    Takeovers takeovers;
    bool loaded = false;
    uint32_t admin_requests = 0;  // in progress
    bool open = false;
    bool survivor = false;  // some node has been up since before this term
    Event changed;          // pulsed, for members
    Scope scope;            // cancelled: the term is over
  };

  Task<void> run();
  Task<bool> is_vacant();
  Task<Result<ManagerRecord>> store_next_epoch();
  // False: it couldn't begin.
  Task<bool> hold_term(ManagerRecord record);
  Task<Result<void>> load(Term* term);
  Task<void> begin_term(Term* term);
  Task<void> free_numbers(Term* term);
  Task<void> track_leaders(Term* term);
  static void count_silence(Term& term);
  client::CallContext call_within(Duration time, CancelToken token) const;

  // cluster_members.cc
  std::shared_ptr<Member> add_member(Term& term, const SessionRecord& record);
  Task<void> keep_member(Term* term, std::shared_ptr<Member> member);
  Task<Result<void>> fence(Term* term, const Member* member);
  // Repeats it until the outcome is known. Nothing to do if `from` isn't what is stored.
  Task<Result<void>> replace_session(Term* term, SessionRecord from, std::optional<SessionRecord> to,
                                     std::vector<kv::Mutation> also = {});
  Task<Result<void>> list_session(Term* term, SessionRecord record, Id128 identity, client::CallContext context);
  Task<void> introduce(Term* term, Member* member);
  Result<std::shared_ptr<Term>> current_term() const;
  Result<std::shared_ptr<Member>> find_member(const methods::WireSession& session) const;

  Reply<methods::VolumesJoin> join(srpc::CallContext& call, Request<methods::VolumesJoin> request);
  Reply<methods::VolumesNext> next(srpc::CallContext& call, Request<methods::VolumesNext> request);
  Reply<methods::VolumesReserve> reserve(srpc::CallContext& call, Request<methods::VolumesReserve> request);
  Reply<methods::VolumesFamily> join_family(srpc::CallContext& call, Request<methods::VolumesFamily> request);
  Reply<methods::VolumesLeave> leave(srpc::CallContext& call, Request<methods::VolumesLeave> request);
  Reply<methods::VolumesAdmin> admin(srpc::CallContext& call, Request<methods::VolumesAdmin> request);

  Context context_;
  VolumeManager* volumes_ = nullptr;
  std::optional<View> view_;
  Event* elected_ = nullptr;
  std::shared_ptr<Term> term_;  // calls in flight keep theirs
  bool stopping_ = false;
  Event wake_;
  Event term_ended_;  // pulsed
  Scope scope_;
};

}  // namespace cairn::block
