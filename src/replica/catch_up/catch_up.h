// CatchUp: brings the leader's state to a replica that the log can't bring up to date: a new one, or one that was away
// for too long.
//
//   leader                     replica
//   ◄── what differs in chunks that changed since the replica left       only if the leader's change log doesn't reach
//   ◄── keys: what differs                                               back that far; changes are followed meanwhile
//   ◄── the pages and keys that the entries since then changed, until few are left
//      no clones for a moment
//   ◄── the last of them                          everything up to entry S is there, and some that is newer
//      clones again, the log from S on ──►        applied once more: entries name bytes, so what is newer stays right
//
// Where it is survives a restart and a change of leader. If the group is written faster than the changes are copied,
// the leader is asked to slow the writes down, so that the copy always ends.
//
// The state is copied while it changes, without a snapshot. That is sound because an entry can be applied to a state
// that has it already, and whatever comes after it: it says which bytes are where, and the last one wins. A clone alone
// takes what its source has at that moment; hence the short time without.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replica/catch_up/copy_methods.h"
#include "replica/catch_up/split_audit.h"
#include "replica/copy_rate.h"
#include "replica/group.h"
#include "replica/group_copy.h"
#include "replica/peers/peers.h"

namespace cairn::replica {

class CatchUp final : private ChunkReader {
 public:
  // All outlive it. `log` is that of the replica, after begin_copy(); `copy` is a group on the same shard that takes
  // what is copied.
  struct Context {
    Loop& loop;
    Peers& peers;
    GroupHost& host;
    RaftLog& log;
    Group& copy;
    CopyRate& rate;
    CancelToken stopping;
  };
  explicit CatchUp(const Context& context);

  // Asks how much there is to copy, for progress().
  Task<Result<void>> measure();
  // Until the state is whole. An error says why this attempt ended; another one goes on where it was.
  Task<Result<CopiedState>> run();
  // The first chunk that the source could not read in the last run(), or zero.
  engine::ChunkId corrupt_chunk() const { return corrupt_chunk_; }
  // Tells the leader that the replica takes entries again.
  Task<void> announce_end();
  struct Progress {
    uint64_t done_bytes = 0;
    uint64_t total_bytes = 0;  // about; what changes meanwhile is copied again
  };
  Progress progress() const {
    const uint64_t done = key_bytes_ + copied_bytes_;
    return {done, std::max(total_bytes_, done)};
  }

 private:
  static constexpr Duration kCallTime = seconds(10);

  // A call to the leader, whoever that is now.
  template <srpc::Method M>
  Task<Result<srpc::Message<typename M::Reply>>> ask(srpc::Message<typename M::Request> request);
  Task<Result<mem::BufChain>> read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                   CancelToken cancel) override;
  uint32_t next_piece_bytes() override;
  bool has_digests() const override { return true; }
  Task<Result<std::string>> digests(engine::ChunkId chunk, engine::Extent range, CancelToken cancel) override;
  // A paced call that makes the leader read the range.
  template <srpc::Method M>
  Task<Result<srpc::Message<typename M::Reply>>> ask_about(engine::ChunkId chunk, engine::Extent range,
                                                           CancelToken cancel);

  void note_seen(uint64_t applied) { progress_.seen = std::max(progress_.seen, raft::Index(applied)); }
  Task<Result<void>> save_progress();
  Task<Result<CopiedState>> copy();
  Task<Result<srpc::Message<methods::CopyListReply>>> ask_for_list(methods::CopyListRequest request);
  Task<Result<ChunkList>> list(engine::ChunkId after, raft::Index since, raft::Index* applied);
  Task<Result<void>> scan_chunks();
  Task<Result<void>> delete_what_is_gone();
  Task<Result<TermHistory>> fetch_terms();
  Task<Result<CopiedState>> finish();

  // In catch_up_changes.cc. The part of the state that a scan has passed, so that only changes can bring it further.
  struct Reach {
    engine::ChunkId last_chunk = kLastChunk;
    std::optional<std::string> end_key{};  // exclusive; none: all keys
  };
  // Copies the changes behind `cursor`, which advances: to `upto`, or if that is 0 until few are left. Errors:
  // not_found (the leader doesn't know them), and what ends an attempt.
  Task<Result<void>> follow_changes(Reach reach, raft::Index* cursor, raft::Index upto);
  Task<Result<void>> copy_changed_chunks(const std::vector<ChangedChunk>* chunks);
  Task<Result<void>> copy_pieces(std::vector<CopyTarget::Piece> pieces);
  Task<Result<void>> share_or_copy_pieces(std::vector<CopyTarget::Piece> pieces,
                                          const std::map<engine::ChunkId, engine::ChunkId>* hints);

  // In catch_up_deletes.cc. These make the leader repair the versions that may have pages of chunks which are about to
  // change here.
  enum class Change : uint8_t {
    update,   // in place
    replace,  // or delete
  };
  Task<Result<void>> verify_replacements(std::vector<engine::ChunkId> chunks, Change change);
  Task<Result<void>> verify_replacements_of_unlisted(const ChunkList* list);
  Task<Result<void>> verify_clones_of_listed(const ChunkList* list);
  Task<Result<void>> verify_clones_of_changed(const std::vector<ChangedChunk>* chunks);
  Task<Result<void>> verify_versions(std::vector<methods::VersionFrame> versions, Change change);
  bool needs_verification(const methods::VersionFrame& version, Change change) const;
  Task<Result<void>> before_replacing(engine::ChunkId chunk) override {
    return verify_replacements(std::vector(1, chunk), Change::replace);
  }
  // The chunks that the scan has not reached are not known to be current as of any entry.
  bool has_unknown_base() const {
    return progress_.scan == CopyProgress::Scan::chunks && progress_.since == raft::Index();
  }

  // In catch_up_keys.cc.
  Task<Result<void>> scan_keys();
  // Returns where the next page begins, or "" after the last one.
  Task<Result<std::string>> copy_key_page(std::string begin);
  Task<Result<void>> make_same(KeyRange range, const std::vector<kv::KeyValue>* wanted, bool has_gaps);
  Task<Result<void>> copy_changed_keys(const std::vector<std::string>* keys);
  Result<void> may_salvage(const Error& why, std::string from_key);

  // In catch_up_partial.cc. The first two enclose a step that can leave chunks half copied.
  Task<Result<void>> begin_chunks();
  void end_chunks();
  Task<Result<void>> find_unfinished_chunks();
  Task<Result<CopiedState>> finish_alone(raft::Members members);

  const Context context_;
  const engine::GroupId group_;
  uint64_t key_bytes_ = 0;  // done
  uint64_t total_bytes_ = 0;
  engine::ChunkId corrupt_chunk_{};
  CopyProgress progress_;  // saved from time to time
  // The key scan continues here in the next attempt: no single leader may be able to read all keys.
  std::string next_key_;
  std::string refused_key_;  // where a leader last failed to read
  raft::MemberId asked_{};   // the leader that got the last request
  // It had all keys, and no list of chunks has said that one changed. They need no comparison then.
  bool has_current_keys_ = progress_.scan == CopyProgress::Scan::none;
  raft::Index live_from_;  // what the leader had applied when this attempt began: later changes are not paced
  bool step_open_ = true;  // a restart may have interrupted one
  std::set<engine::ChunkId> unfinished_;  // left by interrupted steps
  bool paced_ = true;                     // the rate limit and the automatic pacing apply to what is copied next
  bool throttles_ = false;  // writes came faster than they were copied, the last time that changes were followed
  Duration clone_hold_ = seconds(1);
  struct Verified {
    raft::MemberId leader{};
    bool written_back = false;
    std::map<engine::ChunkId, uint64_t> last_changes{};
  } verified_;
  SplitAudit split_audit_{context_.host, context_.copy.shard(), group_};
  CopyTarget target_;
  uint64_t copied_bytes_ = 0;  // of chunks and changed pages
};

template <srpc::Method M>
Task<Result<srpc::Message<typename M::Reply>>> CatchUp::ask(srpc::Message<typename M::Request> request) {
  const raft::MemberId leader = context_.log.raft().leader();
  if (leader == raft::MemberId()) co_return Error(Errc::unavailable, "the group has no leader");
  CO_TRY(srpc::Channel * channel, context_.peers.channel_to(group_, leader));
  // The channel is new if it was idle, as it is while a slow disk takes the last piece.
  if (!channel->connected()) (void)co_await channel->wait_attempt(context_.stopping);
  // A call would wait for the connection, and wouldn't notice a new leader meanwhile.
  if (!channel->connected())
    co_return Error(Errc::unavailable, "no connection to the leader: " + channel->last_error());
  asked_ = leader;
  request.meta.group = group_.value;
  if constexpr (requires { request.meta.term; }) request.meta.term = context_.log.term().value;
  if constexpr (requires { request.meta.seen; }) request.meta.seen = progress_.seen.value;
  co_return co_await channel->call<M>(std::move(request),
                                      {.deadline = context_.loop.now() + kCallTime, .cancel = context_.stopping});
}

}  // namespace cairn::replica
