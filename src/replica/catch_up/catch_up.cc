#include "replica/catch_up/catch_up.h"

#include <algorithm>
#include <utility>

#include "replica/catch_up/copy_methods.h"
#include "replica/peer_repair.h"

namespace cairn::replica {
namespace {

using Scan = CopyProgress::Scan;

constexpr Duration kLongestCloneHold = seconds(16);

}  // namespace

CatchUp::CatchUp(const Context& context)
    : context_(context),
      group_(context.copy.id()),
      progress_(context.log.state().progress),
      target_({context.loop, context.peers.pool(), *this, context.stopping}, context.copy) {}

template <srpc::Method M>
Task<Result<srpc::Message<typename M::Reply>>> CatchUp::ask_about(engine::ChunkId chunk, engine::Extent range,
                                                                  CancelToken cancel) {
  CopyRate& rate = context_.rate;
  if (paced_) CO_TRY(co_await rate.take(range.length, cancel));
  if (paced_) CO_TRY(co_await rate.wait_for_turn(range.length, cancel));
  srpc::Message<methods::ReplicaReadRequest> request;
  request.meta.chunk = chunk;
  request.meta.offset = range.offset;
  request.meta.length = range.length;
  if (context_.copy.shard().is_slow()) context_.host.background().note_slow_disk();
  auto reply = co_await ask<M>(std::move(request));
  if (reply.code() == Errc::corrupt && corrupt_chunk_.is_zero()) corrupt_chunk_ = chunk;
  if (!reply) co_return reply;
  context_.host.background().note(static_cast<uint8_t>(reply->meta.clients.get()));
  note_seen(reply->meta.applied);
  co_return reply;
}

Task<Result<mem::BufChain>> CatchUp::read(engine::ChunkId chunk, uint32_t offset, uint32_t length, CancelToken cancel) {
  CO_TRY(auto reply, co_await ask_about<methods::ReplicaRead>(chunk, {offset, length}, cancel));
  if (reply.data.size() > length)
    co_return Error(Errc::protocol_error, "replica_read: the response has more bytes than requested");
  context_.peers.fetched_bytes().add(reply.data.size());
  co_return std::move(reply.data);
}

Task<Result<std::string>> CatchUp::digests(engine::ChunkId chunk, engine::Extent range, CancelToken cancel) {
  CO_TRY(auto reply, co_await ask_about<methods::CopyDigests>(chunk, range, cancel));
  co_return std::move(reply.tail);
}

uint32_t CatchUp::next_piece_bytes() { return context_.rate.piece_bytes(); }

// Also before anything is changed: a leader that didn't know of these changes would take a chunk that is half copied
// for one that is as it should be.
Task<Result<void>> CatchUp::save_progress() { return context_.log.installer().note_progress(progress_); }

Task<Result<CopiedState>> CatchUp::run() {
  corrupt_chunk_ = {};
  if (const auto& members = context_.log.installer().members_after_recovery())
    co_return co_await finish_alone(*members);
  auto copied = co_await copy();
  if (copied.code() == Errc::no_space) (void)co_await delete_what_is_gone();
  co_return copied;
}

Task<Result<CopiedState>> CatchUp::copy() {
  live_from_ = {};
  if (progress_.scan != Scan::chunks) {
    Reach reach;
    if (progress_.scan == Scan::keys) reach.end_key = next_key_;
    const Result<void> followed = co_await follow_changes(std::move(reach), &progress_.since, {});
    if (!followed && followed.code() != Errc::not_found) co_return followed.error();
    if (!followed) progress_.scan = Scan::chunks;
  }
  if (progress_.scan == Scan::chunks) {
    CO_TRY(co_await scan_chunks());
    if (has_current_keys_) CO_TRY(co_await follow_changes({}, &progress_.since, {}));
  }
  if (progress_.scan == Scan::keys) CO_TRY(co_await scan_keys());
  co_return co_await finish();
}

Task<Result<srpc::Message<methods::CopyListReply>>> CatchUp::ask_for_list(methods::CopyListRequest request) {
  CO_TRY(auto reply, co_await ask<methods::CopyList>({.meta = request}));
  if (request.count_bytes != 0) total_bytes_ = progress().done_bytes + reply.meta.bytes;
  co_return reply;
}

Task<Result<void>> CatchUp::measure() {
  methods::CopyListRequest request;
  request.after = progress_.done;
  request.since = progress_.since.value;
  request.count_bytes = 1;
  request.only_changes = progress_.scan == Scan::none ? 1 : 0;
  CO_TRY(co_await ask_for_list(request));
  co_return Result<void>{};
}

Task<Result<ChunkList>> CatchUp::list(engine::ChunkId after, raft::Index since, raft::Index* applied) {
  methods::CopyListRequest request;
  request.after = after;
  request.since = since.value;
  request.count_bytes = total_bytes_ == 0 ? 1 : 0;
  CO_TRY(const auto reply, co_await ask_for_list(request));
  if (reply.data.size() != uint64_t{reply.meta.count} * sizeof(methods::ListedFrame)) {
    co_return Error(Errc::protocol_error, "copy_list: the count doesn't match the data");
  }
  std::vector<methods::ListedFrame> frames(reply.meta.count);
  reply.data.copy_metadata_to(std::as_writable_bytes(std::span(frames)));
  ChunkList list{.after = after, .until = reply.meta.until, .chunks = {}, .more = reply.meta.more != 0};
  for (const methods::ListedFrame& frame : frames) {
    // As far as the target is concerned there is "before" and "after".
    list.chunks.push_back({frame.chunk, frame.size, engine::Index(frame.changed), frame.parent});
  }
  *applied = raft::Index(reply.meta.applied);
  if (reply.meta.same_keys == 0) has_current_keys_ = false;
  note_seen(reply.meta.applied);
  co_return list;
}

// All that changed after progress_.since.
Task<Result<void>> CatchUp::scan_chunks() {
  next_key_.clear();
  for (;;) {
    raft::Index applied;
    CO_TRY(const ChunkList list, co_await this->list(progress_.done, progress_.since, &applied));
    if (progress_.done.is_zero()) progress_.round = applied;
    if (live_from_ == raft::Index()) live_from_ = applied;
    paced_ = true;
    CO_TRY(co_await verify_replacements_of_unlisted(&list));
    CO_TRY(co_await verify_clones_of_listed(&list));
    CO_TRY(co_await begin_chunks());
    CO_TRY(co_await target_.take(list, engine::Index(0), &copied_bytes_));
    unfinished_.erase(unfinished_.upper_bound(list.after), unfinished_.upper_bound(list.until));
    end_chunks();
    if (!list.more) break;
    progress_.done = list.until;
    // If a new leader doesn't know them, the next scan finds these changes.
    const Result<void> followed = co_await follow_changes({progress_.done, ""}, &progress_.round, {});
    if (!followed && followed.code() != Errc::not_found) co_return followed;
  }
  progress_ = {.scan = has_current_keys_ ? Scan::none : Scan::keys,
               .since = progress_.round,
               .round = {},
               .seen = progress_.seen,
               .done = {},
               .finished_until = progress_.finished_until};
  co_return co_await save_progress();
}

// The shard is full, and the deletes that would make room may come last.
Task<Result<void>> CatchUp::delete_what_is_gone() {
  ChunkList list{.after = {}, .until = {}, .chunks = {}, .more = true};
  while (list.more) {
    raft::Index applied;
    CO_TRY(list, co_await this->list(list.until, progress_.seen, &applied));
    CO_TRY(co_await verify_replacements_of_unlisted(&list));
    CO_TRY(co_await save_progress());
    CO_TRY(co_await target_.delete_missing(list));
  }
  co_return Result<void>{};
}

Task<Result<TermHistory>> CatchUp::fetch_terms() {
  srpc::Message<methods::RaftTermsRequest> request;
  request.meta.to = context_.log.raft().leader().value;
  request.meta.from = context_.log.raft().self().value;
  CO_TRY(const auto reply, co_await ask<methods::RaftTerms>(std::move(request)));
  std::string_view bytes = reply.tail;
  co_return TermHistory::decode(bytes);
}

Task<Result<CopiedState>> CatchUp::finish() {
  CO_TRY(TermHistory terms, co_await fetch_terms());
  srpc::Message<methods::CopyHoldRequest> hold;
  hold.meta.milliseconds = static_cast<uint32_t>(clone_hold_.ms());
  CO_TRY(const auto held, co_await ask<methods::CopyHold>(std::move(hold)));
  CO_TRY(co_await follow_changes({}, &progress_.since, raft::Index(held.meta.index)));
  srpc::Message<methods::CopyHoldRequest> release;
  release.meta.since = held.meta.index;
  CO_TRY(const auto released, co_await ask<methods::CopyHold>(std::move(release)));
  if (released.meta.held == 0) {
    clone_hold_ = std::min(clone_hold_ * 2, kLongestCloneHold);
    co_return Error(Errc::busy, "the last copy round timed out");
  }
  CO_TRY(raft::Members members, raft::Members::decode(held.tail));
  if (members.last_hash != UINT32_MAX) {
    // A split that this replica has missed is in no list of changes.
    CO_TRY(co_await split_audit_.run(members.last_hash, context_.stopping));
    note_seen(held.meta.index);
    CO_TRY(co_await save_progress());
    CO_TRY(co_await context_.copy.clear_chunks(members.last_hash + 1, context_.stopping));
  }
  co_return CopiedState{.index = raft::Index(held.meta.index),
                        .term = raft::Term(held.meta.term),
                        .members = std::move(members),
                        .until = raft::Index(released.meta.index),
                        .terms = std::move(terms)};
}

Task<void> CatchUp::announce_end() { (void)co_await ask<methods::CopyDone>({}); }

}  // namespace cairn::replica
