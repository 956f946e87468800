// Activity: what a leader knows about gateways in memory only: their leases, open files and writes in flight.
//
// A new leader knows none of it. So it takes every file for open until each session has renewed or expired, and every
// chunk for being written until kChunkWriteTime has passed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "base/time.h"
#include "file/leader/records.h"
#include "file/protocol.h"

namespace cairn::file {

class Activity {
 public:
  explicit Activity(const Clock& clock)
      : clock_(&clock), began_(clock.now()), unknown_until_(began_ + kChunkWriteTime) {}

  // There has been no earlier leader.
  void note_new_file_system() { unknown_until_ = began_; }

  void renew(Id128 session) {
    renewed_[session] = clock_->now();
    stalled_.erase(session);
  }
  // No session could be renewed for this long, so the time does not count towards their expiry.
  void note_stall(Duration stall, const Settings& settings);
  bool has_expired(const SessionRecord& session) const;
  // Since its last renewal, or since this leader began.
  Duration silence_of(Id128 session) const;
  // False: this leader doesn't know the session's open files yet.
  bool has_renewed(Id128 session) const { return renewed_.contains(session); }
  // Adds to the session's share reservation, or replaces it if the hold is its newest.
  enum class ShareChange : uint8_t { add, replace };
  void open(const HeldFile& file, ShareChange change, const Hold& hold, const SessionRecord& session);
  void close(uint64_t inode, const Hold& hold);
  bool is_open(uint64_t inode, const Settings& settings) const;
  // The sessions whose share reservations conflict with this one. Some may have ended.
  std::vector<Id128> conflicts(uint64_t inode, Share share) const;

  // A write that has been admitted. Until its gateway says that it has ended, it may land at any time.
  struct Write {
    uint64_t inode = 0;
    ChunkWrite range;
    Id128 chunk;
    uint32_t epoch = 0;
    Time began;
  };
  void begin_write(uint64_t inode, const ChunkWrite& range, Id128 chunk, uint32_t epoch);
  void end_write(uint64_t inode, const ChunkWrite& range) { writes_.erase(name_of(inode, range)); }
  bool is_in_flight(uint64_t inode, const ChunkWrite& range) const { return writes_.contains(name_of(inode, range)); }
  // For how long the oldest other write to some of these bytes has been in flight.
  std::optional<Duration> age_of_overlap(uint64_t inode, const ChunkWrite& range, Id128 chunk) const;
  // Their chunks must be frozen before they are forgotten.
  std::vector<Write> overdue_writes() const;
  bool has_admitted_write(uint64_t inode) const;
  bool may_be_written(uint64_t inode) const;
  bool has_writes_up_to(uint32_t epoch) const;

  // Inodes that name this leader as their writer.
  void note_overwrite(uint64_t inode) { overwritten_[inode] = clock_->now(); }
  std::vector<uint64_t> take_idle_overwritten();

  // Forgets what has expired. False: nothing is left.
  bool expire(const Settings& settings);

 private:
  struct OpenFile {
    uint64_t sequence = 0;
    Time until;
    Share share;
  };
  using WriteName = std::tuple<uint64_t, uint64_t, uint64_t>;  // inode, index of the chunk, ticket
  static WriteName name_of(uint64_t inode, const ChunkWrite& range);

  const Clock* clock_;
  Time began_;
  Time unknown_until_;
  std::map<Id128, Time> renewed_;
  std::map<Id128, Duration> stalled_;  // since each session's last renewal
  std::map<std::pair<uint64_t, Id128>, OpenFile> open_;
  std::map<WriteName, Write> writes_;
  std::map<uint64_t, Time> overwritten_;
};

}  // namespace cairn::file
