#include "file/leader/activity.h"

#include <algorithm>

#include "engine/types.h"
#include "file/monitored/sessions.h"

namespace cairn::file {

Duration Activity::silence_of(Id128 session) const {
  const auto renewed = renewed_.find(session);
  return clock_->now() - (renewed == renewed_.end() ? began_ : renewed->second);
}

bool Activity::has_expired(const SessionRecord& session) const {
  const auto stalled = stalled_.find(session.id);
  return silence_of(session.id) >
         seconds(session.lease_seconds) + (stalled == stalled_.end() ? Duration() : stalled->second);
}

void Activity::note_stall(Duration stall, const Settings& settings) {
  if (stall == Duration()) return;
  for (const SessionRecord& session : settings.sessions) stalled_[session.id] = stalled_[session.id] + stall;
  for (auto& [key, file] : open_) file.until = file.until + stall;
}

void Activity::open(const HeldFile& file, ShareChange change, const Hold& hold, const SessionRecord& session) {
  OpenFile& known = open_[{file.inode, hold.session}];
  const bool replaces = change == ShareChange::replace && hold.sequence > known.sequence;
  known = {.sequence = std::max(known.sequence, hold.sequence),
           .until = clock_->now() + seconds(session.lease_seconds),
           .share = replaces ? file.share : known.share | file.share};
}

std::vector<Id128> Activity::conflicts(uint64_t inode, Share share) const {
  std::vector<Id128> sessions;
  for (auto at = open_.lower_bound({inode, Id128()}); at != open_.end() && at->first.first == inode; ++at) {
    if (at->second.share.conflicts_with(share)) sessions.push_back(at->first.second);
  }
  return sessions;
}

void Activity::close(uint64_t inode, const Hold& hold) {
  const auto found = open_.find({inode, hold.session});
  if (found != open_.end() && found->second.sequence < hold.sequence) open_.erase(found);
}

bool Activity::is_open(uint64_t inode, const Settings& settings) const {
  const auto next = open_.lower_bound({inode, Id128()});
  if (next != open_.end() && next->first.first == inode) return true;
  return std::ranges::any_of(settings.sessions, [this](const SessionRecord& one) {
    return !is_monitored(one.claimant) && !renewed_.contains(one.id);
  });
}

Activity::WriteName Activity::name_of(uint64_t inode, const ChunkWrite& range) {
  return {inode, range.offset / engine::kChunkBytes, range.ticket};
}

void Activity::begin_write(uint64_t inode, const ChunkWrite& range, Id128 chunk, uint32_t epoch) {
  writes_[name_of(inode, range)] = {inode, range, chunk, epoch, clock_->now()};
}

std::optional<Duration> Activity::age_of_overlap(uint64_t inode, const ChunkWrite& range, Id128 chunk) const {
  const uint64_t index = range.offset / engine::kChunkBytes;
  std::optional<Duration> oldest;
  for (auto at = writes_.lower_bound({inode, index, 0}), end = writes_.lower_bound({inode, index + 1, 0}); at != end;
       ++at) {
    const ChunkWrite& other = at->second.range;
    const bool overlaps = other.offset < range.offset + range.length && range.offset < other.offset + other.length;
    if (overlaps && at->second.chunk == chunk && other.ticket != range.ticket)
      oldest = std::max(oldest.value_or(Duration()), clock_->now() - at->second.began);
  }
  return oldest;
}

std::vector<Activity::Write> Activity::overdue_writes() const {
  std::vector<Write> overdue;
  for (const auto& [name, write] : writes_) {
    if (write.began + kChunkWriteTime < clock_->now()) overdue.push_back(write);
  }
  return overdue;
}

bool Activity::has_admitted_write(uint64_t inode) const {
  const auto next = writes_.lower_bound({inode, 0, 0});
  return next != writes_.end() && next->second.inode == inode;
}

bool Activity::may_be_written(uint64_t inode) const {
  return clock_->now() < unknown_until_ || has_admitted_write(inode);
}

bool Activity::has_writes_up_to(uint32_t epoch) const {
  return clock_->now() < unknown_until_ ||
         std::ranges::any_of(writes_, [epoch](const auto& write) { return write.second.epoch <= epoch; });
}

std::vector<uint64_t> Activity::take_idle_overwritten() {
  constexpr Duration kIdle = seconds(2);
  std::vector<uint64_t> idle;
  for (const auto& [inode, last] : overwritten_) {
    if (last + kIdle < clock_->now()) idle.push_back(inode);
  }
  for (const uint64_t inode : idle) overwritten_.erase(inode);
  return idle;
}

bool Activity::expire(const Settings& settings) {
  const Time now = clock_->now();
  std::erase_if(renewed_, [&](const auto& entry) { return settings.find_session(entry.first) == nullptr; });
  std::erase_if(stalled_, [&](const auto& entry) { return settings.find_session(entry.first) == nullptr; });
  std::erase_if(open_, [&](const auto& entry) {
    return entry.second.until < now || settings.find_session(entry.first.second) == nullptr;
  });
  return !settings.sessions.empty() || !writes_.empty() || !overwritten_.empty();
}

}  // namespace cairn::file
