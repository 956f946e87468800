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

// Rounds over what changed meanwhile: until it is little, or doesn't get less.
constexpr int kRounds = 8;
constexpr uint64_t kLittleBytes = uint64_t{16} << 20;
constexpr uint32_t kHoldMs = 10'000;
constexpr Duration kCallTime = seconds(10);

}  // namespace

CatchUp::CatchUp(const Context& context)
    : context_(context),
      group_(context.copy.id()),
      seen_(context.log.state().progress.seen),
      target_({context.loop, context.peers.pool(), *this, context.stopping}, context.copy) {}

template <srpc::Method M>
Task<Result<srpc::Message<typename M::Reply>>> CatchUp::ask(srpc::Message<typename M::Request> request) {
  const raft::MemberId leader = context_.log.raft().leader();
  if (leader == raft::MemberId()) co_return Error(Errc::unavailable, "the group has no leader");
  CO_TRY(srpc::Channel * channel, context_.peers.channel_to(group_, leader));
  request.meta.group = group_.value;
  request.meta.term = context_.log.term().value;
  co_return co_await channel->call<M>(std::move(request),
                                      {.deadline = context_.loop.now() + kCallTime, .cancel = context_.stopping});
}

Task<Result<mem::BufChain>> CatchUp::read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                          CancelToken /*cancel*/) {
  srpc::Message<methods::ReplicaReadRequest> request;
  request.meta.chunk = chunk;
  request.meta.offset = offset;
  request.meta.length = length;
  request.meta.seen = seen_.value;
  CO_TRY(auto reply, co_await ask<methods::ReplicaRead>(std::move(request)));
  if (reply.data.size() > length) co_return Error(Errc::protocol_error, "replica_read: more bytes than asked for");
  note_seen(reply.meta.applied);
  co_return std::move(reply.data);
}

Task<Result<RaftLog::CopiedState>> CatchUp::run() {
  uint64_t before = UINT64_MAX;
  for (int round = 0; round < kRounds; ++round) {
    CO_TRY(const uint64_t bytes, co_await copy_chunks());
    if (bytes <= kLittleBytes || bytes >= before) break;
    before = bytes;
  }
  CO_TRY(co_await copy_keys());
  co_return co_await finish();
}

Task<Result<srpc::Message<methods::CopyListReply>>> CatchUp::ask_for_list(const CopyProgress* progress,
                                                                          bool count_bytes) {
  srpc::Message<methods::CopyListRequest> request;
  request.meta.after = progress->done;
  request.meta.since = progress->since.value;
  request.meta.seen = seen_.value;
  request.meta.count_bytes = count_bytes ? 1 : 0;
  CO_TRY(auto reply, co_await ask<methods::CopyList>(std::move(request)));
  if (count_bytes) total_bytes_ = this->progress().done_bytes + reply.meta.bytes;
  co_return reply;
}

Task<Result<void>> CatchUp::measure() {
  const CopyProgress progress = context_.log.state().progress;
  CO_TRY(co_await ask_for_list(&progress, true));
  co_return Result<void>{};
}

Task<Result<ChunkList>> CatchUp::list(CopyProgress* progress) {
  CO_TRY(const auto reply, co_await ask_for_list(progress, total_bytes_ == 0));
  if (reply.data.size() != uint64_t{reply.meta.count} * sizeof(methods::ListedFrame)) {
    co_return Error(Errc::protocol_error, "copy_list: the count doesn't match the data");
  }
  std::vector<methods::ListedFrame> frames(reply.meta.count);
  reply.data.copy_metadata_to(std::as_writable_bytes(std::span(frames)));
  ChunkList list{.after = progress->done, .until = reply.meta.until, .chunks = {}, .more = reply.meta.more != 0};
  for (const methods::ListedFrame& frame : frames) {
    // As far as the target is concerned there is "before" and "after".
    list.chunks.push_back({frame.chunk, frame.size, engine::Index(frame.changed), frame.parent});
  }
  // What changes from now on is for the next round.
  if (progress->done.is_zero()) progress->round = raft::Index(reply.meta.applied);
  note_seen(reply.meta.applied);
  co_return list;
}

// All that changed after progress.since. Bytes.
Task<Result<uint64_t>> CatchUp::copy_chunks() {
  uint64_t copied = 0;
  CopyProgress progress = context_.log.state().progress;
  for (bool more = true; more;) {
    CO_TRY(const ChunkList list, co_await this->list(&progress));
    // Before anything is changed: a leader that didn't know of these changes would take a chunk that is half copied for
    // one that is as it should be.
    progress.seen = seen_;
    CO_TRY(co_await context_.log.note_progress(progress));
    CO_TRY(const uint64_t bytes, co_await target_.take(list, engine::Index(0), &pace_));
    copied += bytes;
    more = list.more;
    progress.done = list.until;
    if (!more) progress = {.since = progress.round, .round = {}, .seen = seen_, .done = {}};
    CO_TRY(co_await context_.log.note_progress(progress));
  }
  co_return copied;
}

Task<Result<void>> CatchUp::copy_keys() {
  srpc::Message<methods::CopyWatchRequest> watch;
  watch.meta.on = 1;
  watch.meta.seen = seen_.value;
  CO_TRY(co_await ask<methods::CopyWatch>(std::move(watch)));
  std::string begin;
  for (;;) {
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
        if (page.items.empty()) co_return Error(Errc::protocol_error, "copy_keys: an empty page with more");
        end = page.items.back().key + '\0';
      }
      CO_TRY(co_await make_same(begin, end, &page.items));
      key_bytes_ += reply.data.size();
    } else {
      for (const kv::KeyValue& item : own.items) key_bytes_ += item.key.size() + item.value.size();
    }
    if (end.empty()) co_return Result<void>{};
    begin = std::move(end);
  }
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

Task<Result<void>> CatchUp::copy_changed_keys() {
  for (bool more = true; more;) {
    CO_TRY(const auto reply, co_await ask<methods::CopyChanges>({}));
    if (reply.meta.forgotten != 0) co_return Error(Errc::busy, "too many keys changed while they were copied");
    if (!reply.data.empty()) {
      CO_TRY(auto mutations, kv::decode_batch(metadata_bytes(reply.data)));
      CO_TRY(co_await target_.put(std::move(mutations)));
    }
    more = reply.meta.more != 0;
  }
  co_return Result<void>{};
}

Task<Result<RaftLog::CopiedState>> CatchUp::finish() {
  srpc::Message<methods::CopyHoldRequest> hold;
  hold.meta.milliseconds = kHoldMs;
  hold.meta.seen = seen_.value;
  CO_TRY(const auto held, co_await ask<methods::CopyHold>(std::move(hold)));
  CO_TRY(co_await copy_chunks());
  CO_TRY(co_await copy_changed_keys());
  srpc::Message<methods::CopyHoldRequest> release;
  release.meta.since = held.meta.index;
  CO_TRY(const auto released, co_await ask<methods::CopyHold>(std::move(release)));
  if (released.meta.held == 0) co_return Error(Errc::busy, "the last round took too long");
  (void)co_await ask<methods::CopyWatch>({});
  CO_TRY(raft::Members members, raft::Members::decode(held.tail));
  co_return RaftLog::CopiedState{.index = raft::Index(held.meta.index),
                                 .term = raft::Term(held.meta.term),
                                 .members = std::move(members),
                                 .until = raft::Index(released.meta.index)};
}

}  // namespace cairn::replica
