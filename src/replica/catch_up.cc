#include "replica/catch_up.h"

#include <algorithm>
#include <utility>

#include "base/sha256.h"
#include "kv/batch.h"
#include "replica/copy_methods.h"
#include "replica/kv_frames.h"
#include "replica/peer_repair.h"
#include "replica/small_or_data.h"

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

Task<Result<mem::BufChain>> CatchUp::read(engine::ChunkId chunk, uint32_t offset, uint32_t length, CancelToken cancel) {
  if (paced_) CO_TRY(co_await context_.rate.take(length, cancel));
  srpc::Message<methods::ReplicaReadRequest> request;
  request.meta.chunk = chunk;
  request.meta.offset = offset;
  request.meta.length = length;
  const Time began = context_.loop.now();
  CO_TRY(auto reply, co_await ask<methods::ReplicaRead>(std::move(request)));
  context_.rate.note_read_latency(context_.loop.now() - began);
  if (reply.meta.has_clients != 0) context_.rate.note_clients();
  if (reply.data.size() > length)
    co_return Error(Errc::protocol_error, "replica_read: the response has more bytes than requested");
  note_seen(reply.meta.applied);
  co_return std::move(reply.data);
}

// Changed pages don't yield like this: the leader's change log would overflow, and whole chunks would be copied.
Task<Result<uint32_t>> CatchUp::next_piece(CancelToken cancel) {
  if (!paced_ || !context_.rate.yields()) co_return kChunkPieceBytes;
  pace_.set_rests(false);
  CO_TRY(co_await context_.rate.wait_for_gap(cancel));
  co_return CopyRate::kYieldingPieceBytes;
}

// Also before anything is changed: a leader that didn't know of these changes would take a chunk that is half copied
// for one that is as it should be.
Task<Result<void>> CatchUp::save_progress() { return context_.log.note_progress(progress_); }

void CatchUp::set_paced(bool paced) {
  paced_ = paced;
  for (CopyPace* pace : {&pace_, &piece_pace_}) pace->set_rests(paced && !context_.rate.is_limited());
}

Task<Result<RaftLog::CopiedState>> CatchUp::run() {
  auto copied = co_await copy();
  if (copied.code() == Errc::no_space) (void)co_await delete_what_is_gone();
  co_return copied;
}

Task<Result<RaftLog::CopiedState>> CatchUp::copy() {
  live_from_ = {};
  if (progress_.scan != Scan::chunks) {
    Reach reach;
    if (progress_.scan == Scan::keys) reach.end_key = next_key_;
    const Result<void> followed = co_await follow_changes(std::move(reach), &progress_.since, {});
    if (!followed && followed.code() != Errc::not_found) co_return followed.error();
    if (!followed) progress_.scan = Scan::chunks;
  }
  if (progress_.scan == Scan::chunks) CO_TRY(co_await scan_chunks());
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
    CO_TRY(co_await save_progress());
    set_paced(true);
    CO_TRY(co_await target_.take(list, engine::Index(0), &pace_));
    if (!list.more) break;
    progress_.done = list.until;
    // If a new leader doesn't know them, the next scan finds these changes.
    const Result<void> followed = co_await follow_changes({progress_.done, ""}, &progress_.round, {});
    if (!followed && followed.code() != Errc::not_found) co_return followed;
  }
  progress_ = {.scan = Scan::keys, .since = progress_.round, .round = {}, .seen = progress_.seen, .done = {}};
  co_return co_await save_progress();
}

// The shard is full, and the deletes that would make room may come last.
Task<Result<void>> CatchUp::delete_what_is_gone() {
  ChunkList list{.after = {}, .until = {}, .chunks = {}, .more = true};
  while (list.more) {
    raft::Index applied;
    CO_TRY(list, co_await this->list(list.until, progress_.seen, &applied));
    CO_TRY(co_await save_progress());
    CO_TRY(co_await target_.delete_missing(list));
  }
  co_return Result<void>{};
}

Task<Result<void>> CatchUp::scan_keys() {
  for (std::string& begin = next_key_;;) {
    CO_TRY(co_await follow_changes({.end_key = begin}, &progress_.since, {}));
    // Most of it may be here, from before or from an attempt that was cut off.
    CO_TRY(const kv::ScanResult own,
           co_await context_.copy.kv_scan(
               {.begin = begin, .max_items = SIZE_MAX, .max_bytes = methods::kPageOfKeyBytes}, context_.stopping));
    std::string end = own.more ? own.items.back().key + '\0' : std::string();
    srpc::Message<methods::CopyKeysRequest> request;
    request.meta.begin_bytes = static_cast<uint16_t>(begin.size());
    request.meta.digest = sha256(encode_items(own));
    request.tail = begin + end;
    CO_TRY(const auto reply, co_await ask<methods::CopyKeys>(std::move(request)));
    note_seen(reply.meta.applied);
    if (reply.meta.same == 0) {
      CO_TRY(const kv::ScanResult page, decode_items(metadata_bytes(reply.data), reply.meta.count));
      if (reply.meta.more != 0) {
        if (page.items.empty())
          co_return Error(Errc::protocol_error, "copy_keys: an empty page is marked as having more items");
        end = page.items.back().key + '\0';
      }
      CO_TRY(co_await make_same(begin, end, &page.items));
      key_bytes_ += reply.data.size();
      CO_TRY(co_await context_.rate.take(reply.data.size(), context_.stopping));
    } else {
      for (const kv::KeyValue& item : own.items) key_bytes_ += item.key.size() + item.value.size();
    }
    if (end.empty()) break;
    begin = std::move(end);
  }
  progress_.scan = Scan::none;
  CO_TRY(co_await save_progress());
  co_return co_await follow_changes({}, &progress_.since, {});
}

// The replica's keys in [begin, end) become `wanted`. Mostly they are.
Task<Result<void>> CatchUp::make_same(std::string begin, std::string end, const std::vector<kv::KeyValue>* wanted) {
  std::vector<bool> there(wanted->size());
  std::vector<kv::Mutation> mutations;
  for (bool more = true; more;) {
    CO_TRY(const kv::ScanResult page,
           co_await context_.copy.kv_scan({.begin = begin, .end = end, .max_bytes = methods::kPageOfKeyBytes},
                                          context_.stopping));
    for (const kv::KeyValue& item : page.items) {
      const auto found = std::ranges::lower_bound(*wanted, item.key, {}, &kv::KeyValue::key);
      if (found == wanted->end() || found->key != item.key) {
        mutations.push_back({.key = item.key, .value = std::nullopt});
      } else {
        there[static_cast<size_t>(found - wanted->begin())] = found->value == item.value;
      }
    }
    more = page.more;
    if (more) begin = page.items.back().key + '\0';
    // Deletes of keys that only the replica has, however many.
    if (more) CO_TRY(co_await target_.put(std::exchange(mutations, {})));
  }
  for (size_t i = 0; i < wanted->size(); ++i) {
    if (!there[i]) mutations.push_back({.key = (*wanted)[i].key, .value = (*wanted)[i].value});
  }
  co_return co_await target_.put(std::move(mutations));
}

Task<Result<RaftLog::CopiedState>> CatchUp::finish() {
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
    note_seen(held.meta.index);
    CO_TRY(co_await save_progress());
    CO_TRY(co_await context_.copy.clear_chunks(members.last_hash + 1, context_.stopping));
  }
  co_return RaftLog::CopiedState{.index = raft::Index(held.meta.index),
                                 .term = raft::Term(held.meta.term),
                                 .members = std::move(members),
                                 .until = raft::Index(released.meta.index)};
}

Task<void> CatchUp::announce_end() { (void)co_await ask<methods::CopyDone>({}); }

}  // namespace cairn::replica
