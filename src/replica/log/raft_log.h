// RaftLog: the log of a replicated group on one of its replicas: Raft, driven by this reactor's clock, its channels to
// the other replicas and the shard's journal.
//
//   propose ─▶ Raft ─┬─▶ LogWriter ─▶ journal ─────────┐
//                    │                                 ├─▶ agreed on by a majority ─▶ StateMachine::apply ─▶ answered
//                    └─▶ Peers ─▶ the other replicas ──┘
//
// The own disk and the others get an entry at the same time, payload by reference from where it arrived. Entries stay
// in memory until everybody has them, or until others need the memory; who is further behind copies the state.
//
// This class passes events to Raft and carries out its output. Each other job has a part with its own state, which
// the module's README lists.
//
// Invariants: the window holds what Raft's outline does. Everything that Raft has put into the log has been given to
// the writer, in its order.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/prefetch.h"
#include "base/rng.h"
#include "base/status.h"
#include "base/time.h"
#include "control/cluster_map.h"
#include "engine/shard.h"
#include "raft/raft.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/task.h"
#include "replica/catch_up/change_log.h"
#include "replica/catch_up/copy_installer.h"
#include "replica/leadership/election_timer.h"
#include "replica/leadership/quiet_mode.h"
#include "replica/leadership/succession.h"
#include "replica/log/log.h"
#include "replica/log/log_applier.h"
#include "replica/log/open_requests.h"
#include "replica/log/participation.h"
#include "replica/log/raft_options.h"
#include "replica/peers/append_sender.h"
#include "replica/peers/peers.h"
#include "replica/recovery/corrupt_keys.h"
#include "replica/recovery/history_guard.h"
#include "replica/storage/local_log.h"
#include "replica/storage/log_retention.h"
#include "replica/storage/log_writer.h"
#include "replica/storage/replica_state.h"
#include "replica/storage/state_store.h"
#include "replica/writes/follower_space.h"
#include "replica/writes/proposals.h"
#include "replica/writes/write_attempts.h"
#include "replica/writes/write_throttle.h"

namespace cairn::replica {

class RaftLog final : public Log,
                      private LogWriter::Listener,
                      private LogApplier::Listener,
                      private HistoryGuard::Listener {
 public:
  // All outlive the log.
  struct Context {
    Loop& loop;
    const Clock& clock;  // the real one: a loop's stands still within a round, and leases run out meanwhile
    engine::Shard& shard;
    Peers& peers;
    StateMachine& machine;
    kv::OrderedStore& store;
    std::string store_prefix;
  };
  using Options = RaftOptions;

  RaftLog(const Context& context, engine::GroupId group, Options options);
  ~RaftLog() override;

  // Takes up what the shard remembers. Once, before everything else, and before the shard forgets what it recovered.
  Task<Result<void>> recover();
  // Whoever waits for something ends with Errc::closed.
  void stop();
  // After the peers' end, which cuts short what is asked of them.
  Task<void> close();

  bool takes_part() const { return status_.takes_part(); }
  bool leads() const override { return takes_part() && raft_->leads() && raft_->has_applied_all(); }
  engine::Term term() const override { return engine::Term(raft_->term().value); }
  engine::Index last_index() const override { return shard_.last_index(group_); }
  engine::Index applied_index() const override { return shard_.applied_index(group_); }
  Result<void> health() const override { return status_.health(); }
  Task<Result<void>> propose(engine::Entry&& entry, engine::Permit&& permit, const WriteContext& write) override;
  bool may_read() const override { return takes_part() && !has_abandoned() && raft_->may_read(clock_.now()); }
  Task<Result<void>> read_barrier(CancelToken cancel) override;

  // Changes whenever the state may change behind the group's latches: with the term, and when a proposal is abandoned.
  // What a write has checked holds only while this stays the same.
  uint64_t tenure() const { return raft_->term().value + proposals_.abandonments(); }
  // Whether this leader may log the write now. Errors: unavailable.
  Result<void> accepts(const WriteContext& write) const;
  // See WriteAttempts.
  Result<WriteOutcome> outcome_of(const WriteTag& tag);
  // See FollowerSpace.
  Result<void> followers_have_room(uint64_t bytes) const { return space_.admits(*raft_, bytes, clock_); }
  bool has_room_to_catch_up(raft::MemberId member) const { return space_.can_catch_up(*raft_, member); }
  LeaderHint leader_hint() const;
  // Never, unless that is the latest term which this replica has won.
  Time elected_at(raft::Term of_term) const { return of_term == won_term_ ? won_at_ : Time::never(); }
  FollowerReport report() const;
  ClientState followers_clients() const { return appends_.clients(); }
  // The time by which Raft goes; not the loop's.
  Time now() const { return clock_.now(); }

  // What other replicas ask. Errors: unavailable (it takes no part now), the shard's.
  Task<Result<raft::VoteReply>> on_request(raft::VoteRequest request);
  Task<Result<raft::HeartbeatReply>> on_request(raft::Heartbeat request);
  // `entries` are those of the request, which gets its outlines from them. The reply must pass acknowledge() at once.
  Result<raft::AppendReply> take_entries(raft::Append request, std::span<KeptEntry> entries);
  // Waits until what the reply promises is durable. `prev` is the request's.
  Task<Result<raft::AppendReply>> acknowledge(raft::Index prev, raft::AppendReply reply);
  // Before work on a replica that has been idle for a while. With many groups, that is the case for each message.
  void prefetch() const {
    cairn::prefetch({reinterpret_cast<const std::byte*>(this), reinterpret_cast<const std::byte*>(&keys_)});
  }
  // At least every heartbeat.
  void tick();
  void plan_election(const control::GroupEntry& entry, bool demoted) {
    if (status_.is_running()) election_timer_.update(entry, demoted);
  }

  // Quiet groups. A quiet replica needs no tick while the map has this entry for its group.
  bool is_quiet(const control::GroupEntry& entry) const {
    return raft_ && raft_->is_quiet() && raft_->log().members().map_epoch == entry.epoch && shard_.health();
  }
  // After each tick: a leader goes quiet if it has been idle for a while, and the map asks for nothing.
  void seek_quiet(const control::GroupEntry& entry);
  // Followers of a quiet group report no free space, so a write waits for refresh_reports() first.
  bool has_old_reports() const { return quiet_.has_old_reports(); }
  Task<Result<void>> refresh_reports(CancelToken cancel);

  // Somebody copies the state and will need the entries that come from now on.
  void keep_entries(Duration time) { retention_.keep_entries(time); }
  // Has every applied entry from its base on.
  const ChangeLog& changes() {
    ASSERT(!state_->copying);
    return retention_.changes();
  }
  StoredChanges& stored_changes() { return stored_changes_; }
  // See WriteThrottle.
  void limit_writes(uint64_t entries, uint64_t bytes) { throttle_.limit(entries, bytes, loop_.now()); }
  void note_copier() { throttle_.note_copier(loop_.now()); }
  bool holds_writes() const { return throttle_.holds_writes(loop_.now()); }
  // A copy has ended: its replica gets the log without waiting for the next heartbeat.
  void copy_ended();

  // Another replica has seen this entry applied.
  void know_committed(raft::Index index) {
    if (!takes_part()) return;
    raft_->know_committed(index);
    act();
  }
  // The last chunk_clone or split that was applied in this life.
  raft::Index last_clone() const { return applier_.last_clone(); }

  // Of the group. Nothing before recover().
  const raft::Raft& raft() const { return *raft_; }
  const ReplicaState& state() const { return *state_; }
  Result<void> change_members(std::vector<raft::MemberId> voters, std::vector<raft::MemberId> learners,
                              uint64_t map_epoch);
  // Gives the chunks from `first_hash` on to `child`. No entry for them is logged from now on.
  Result<void> split(engine::GroupId child, uint32_t first_hash, uint64_t map_epoch);
  // The child whose state is being written.
  std::optional<engine::GroupId> splitting() const { return applier_.splitting(); }
  // No copy may be made of this replica now.
  bool is_in_split() const { return applier_.is_in_split(); }
  bool transfer(raft::MemberId to);
  // To the responsive voter that has most of the log, and isn't in `except`. False: there is none.
  bool hand_over(const std::vector<uint32_t>& except = {});
  // When this replica last began a transfer.
  Time transferred_at() const { return succession_.transferred_at(); }
  // The node is about to stop: this replica doesn't become the leader any more, and tells the others so.
  void decline_leadership();
  // At each tick while the node is demoted.
  void shed_leadership(const control::GroupEntry& entry);
  // As it has last told this leader.
  bool is_demoted(raft::MemberId member) const { return succession_.is_demoted(member); }

  // Lost state. See raft::Raft::abstain().
  void abstain();
  // Restarts the group from this replica, if the entry asks for that and it has not happened yet.
  void follow_recovery(const control::GroupEntry& entry);
  // It has committed entries that the leader lacks. It keeps them, and takes no part until an operator decides.
  bool has_diverged() const { return status_.has_diverged(); }
  // Another member may have voted after it had gone back, so any entry here may be committed.
  void guard_tail();

  // Corrupt keys. See ReplicaState::suspect_keys.
  Task<Result<void>> suspect_keys(KeyRange range);
  void forget_suspect_keys() { state_.forget_suspect_keys(); }
  // Begins a copy that compares all keys, if all other members are in sync.
  void compare_keys_again();
  CorruptKeys& corrupt_keys() { return keys_; }
  const CorruptKeys& corrupt_keys() const { return keys_; }

  // The learner that steering would promote if that did not make the group depend on one node; 0: none.
  raft::MemberId standby() const { return standby_; }
  void set_standby(raft::MemberId member) { standby_ = member; }

  // Copies of the state.
  bool must_copy() const { return installer_.must_copy(); }
  CopyInstaller& installer() { return installer_; }
  // The replica leaves the group: it gives up its log as for a copy, and takes no part from then on.
  Task<Result<void>> leave();

 private:
  // LogWriter::Listener
  void on_written(engine::Index index, engine::Term term) override;
  void on_saved(uint64_t number) override { state_.on_saved(number); }
  void on_write_failed(const Error& why) override;
  bool is_committed(engine::Index index) const override { return state_->of_group(index) <= raft_->commit(); }
  // LogApplier::Listener
  void on_apply_failed(Error why) override { fail(std::move(why)); }
  void on_split_begun() override;
  void on_abandoned_progress() override { asked_.set(); }
  // HistoryGuard::Listener
  void on_diverged() override;

  void start_raft(raft::Outline outline);
  // Carries out what Raft has decided. It follows each input to Raft.
  void act();
  Task<void> act_later();
  static void send_held_entries(void* self);
  Task<void> send(raft::Request request, uint64_t saves);
  Task<void> send_entries(raft::MemberId to, const raft::Append& request, uint64_t saves);
  void note_report(raft::MemberId from, const FollowerReport& report);
  void cut(raft::Index from);
  bool has_abandoned() const { return log_.applied() < proposals_.last_abandoned(); }
  void fail(Error why);
  void end_waits(Errc reason);

  Loop& loop_;
  const Clock& clock_;
  engine::Shard& shard_;
  Peers& peers_;
  StateMachine& machine_;
  const engine::GroupId group_;
  const Options options_;
  SeededRng rng_{loop_.rng().next()};  // The loop's makes a system call for each number.
  std::optional<raft::Raft> raft_;
  raft::Term won_term_{};
  Time won_at_ = Time::never();
  bool acting_ = false;  // act() is due
  Timer held_entries_{&send_held_entries, this};
  raft::MemberId standby_{};
  Event asked_{loop_};  // a follower has responded, so a read may go on
  OpenRequests requests_{loop_};
  Scope scope_{loop_};

  // Each part depends only on those above it.
  LogWriter writer_{loop_, shard_, group_, *this};
  StateStore state_{loop_, writer_};
  Participation status_{*state_};
  LocalLog log_{loop_, shard_, peers_, writer_, state_};
  StoredChanges stored_changes_;
  LogRetention retention_{loop_, shard_, peers_, group_, options_, raft_, status_, log_, stored_changes_, scope_};
  Proposals proposals_{loop_, raft_};
  WriteAttempts attempts_{raft_, log_};
  FollowerSpace space_{options_.heartbeat * 2};
  WriteThrottle throttle_;
  AppendSender appends_{{loop_, shard_, peers_, log_.window_to_fill(), group_}};
  LogApplier applier_{shard_,  machine_, group_,     options_,  raft_,      status_, state_,
                      writer_, log_,     retention_, attempts_, proposals_, scope_,  *this};
  QuietMode quiet_{loop_, clock_, peers_, group_, options_, raft_};
  HistoryGuard guard_{loop_, peers_, group_, raft_, status_, scope_, *this};
  Succession succession_{clock_, options_, raft_, status_};
  // No message needs the parts from here on, so prefetch() leaves them out.
  CorruptKeys keys_{clock_, raft_};
  ElectionTimer election_timer_{loop_, clock_, raft_, [this] { tick(); }};
  CopyInstaller installer_{loop_,   clock_, shard_,     group_,    options_,   raft_,  status_, state_,
                           writer_, log_,   retention_, attempts_, proposals_, guard_, keys_};
};

}  // namespace cairn::replica
