#include "replica/storage/local_log.h"

#include <fmt/format.h>

#include <memory>
#include <utility>

#include "raft/members.h"
#include "replica/peers/entry_frames.h"

namespace cairn::replica {

Result<raft::EntryInfo> info_of(const engine::Entry& entry) {
  raft::EntryInfo info{.term = raft::Term(entry.term.value), .bytes = EntryPacker::bytes_of(entry)};
  if (entry.kind == engine::EntryKind::noop && !entry.body.empty()) {
    TRY(raft::Members members, raft::Members::decode(entry.body));
    info.members = std::make_shared<const raft::Members>(std::move(members));
  }
  return info;
}

LocalLog::LocalLog(Loop& loop, engine::Shard& shard, Peers& peers, LogWriter& writer, const StateStore& state)
    : shard_(shard),
      writer_(writer),
      state_(state),
      window_(peers.log_budget().usage()),
      persisted_(loop),
      applied_(loop) {}

Result<raft::Outline> LocalLog::load(engine::GroupId group) {
  const engine::Index applied = shard_.applied_index(group);
  if (!state_->copying && applied < state_->begin_local) {
    return Error(Errc::corrupt, fmt::format("the copy of group {} has {} entries, but {} were written", group.value,
                                            applied.value, state_->begin_local.value));
  }
  const bool at_begin = state_->copying || applied == state_->begin_local;
  const raft::Index base = at_begin ? state_->begin : state_->of_group(applied);
  const raft::Term term = at_begin ? state_->begin_term : raft::Term(shard_.applied_term(group).value);
  raft::Outline outline(base, term, state_->members);
  window_.reset(base);
  if (!state_->copying) {
    for (engine::Entry& entry : shard_.waiting(group)) {
      TRY(raft::EntryInfo info, info_of(entry));
      outline.append(std::move(info));
      const bool on_device = has_payload(entry.kind);
      window_.push({.entry = std::move(entry), .pages = {}, .on_device = on_device, .id_lost = true});
    }
  }
  persisted_.reset(outline.last().value);
  applied_.reset(base.value);
  return outline;
}

void LocalLog::append(KeptEntry&& kept, mem::BufChain&& payload, engine::Permit&& permit) {
  ASSERT(kept.entry.index == state_->local(window_.last() + 1));
  engine::Entry entry = kept.entry;
  entry.payload = std::move(payload);
  // Also a follower's, if its leader is on another reactor of this node.
  kept.borrowed = !kept.pages.empty() && !shard_.pool().owns(kept.pages.slices().front());
  window_.push(std::move(kept));
  writer_.append(std::move(entry), std::move(permit));
}

void LocalLog::cut(raft::Index from) {
  writer_.cut(state_->local(from));
  window_.cut(from);
  persisted_.reset(std::min(persisted_.level(), from.value - 1), Errc::unavailable);
}

void LocalLog::restart_at(raft::Index base) {
  window_.reset(base);
  persisted_.reset(base.value);
  applied_.reset(base.value);
}

void LocalLog::end_waits(Errc reason) {
  persisted_.close(reason);
  applied_.close(reason);
}

}  // namespace cairn::replica
