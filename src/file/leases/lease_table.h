// LeaseTable: the leases that one leader has granted on one file system. Only the list of holders is stored.
//
// Invariants:
// - The table has every lease that an active holder believes it has, and may have more.
// - A holder from an earlier leader may have any lease, until it has begun a new epoch or a term has passed.
// - A file with a write lease has no other holder's content lease.
// - A recalled lease is not granted again until it has been returned.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "file/leases/contention.h"
#include "file/leases/messages.h"
#include "reactor/sync.h"

namespace cairn::file {

// A stored record (leader/records.h).
struct LeaseHolders {
  static constexpr uint8_t kType = 80;

  struct Entry {
    Id128 id{};
    // A holder that buffers writes loses kReadLease here when it expires, and kWriteLease when another client then
    // changes a file that it may have buffered. Its next epoch restores both.
    LeaseKinds wanted = 0;
    auto fields(this auto& self) { return std::tie(self.id, self.wanted); }
  };
  std::vector<Entry> list{};

  auto fields(this auto& self) { return std::tie(self.list); }
};

class LeaseTable {
 public:
  static constexpr size_t kMaxHolders = 2048;
  static constexpr size_t kMaxLeasesOfReactor = 524'288;
  using Expiries = std::map<Id128, Time>;

  // `leases_of_reactor` is shared with the other tables, and outlives them.
  LeaseTable(Loop& loop, size_t& leases_of_reactor);
  LeaseTable(const LeaseTable&) = delete;
  LeaseTable& operator=(const LeaseTable&) = delete;
  ~LeaseTable() { leases_of_reactor_ -= grants_.size(); }

  // Once no earlier leader can renew. `known`: when some of their terms end.
  void inherit(const LeaseHolders& stored, const Expiries& known);
  Expiries expiries() const;
  bool has_holders() const { return !holders_.empty(); }
  bool needs_upkeep() const { return has_holders() || holders_changed_; }
  // The list, if it has to be stored.
  std::optional<LeaseHolders> take_changed_holders();
  // Before each use, and every second while there are holders or sessions. Returns for how long the leader has been
  // stalled since the last call, which must not count against its clients.
  Duration expire();
  void begin_commit() { commit_began_ = loop_.now(); }
  void end_commit() { commit_began_.reset(); }

  // False: the holder's leases are not renewed.
  bool renew(const LeaseRenewal& renewal);
  LeaseRecalls recalls_for(const LeaseRenewal& renewal, bool renewed) const;
  // Wakes those who wait at the holder's next recall.
  std::shared_ptr<Event> recall_event(Id128 holder) const { return holders_.at(holder).recalled; }

  // True: no other holder has such a lease. Otherwise the caller asks again, at the latest after kRetryInterval.
  bool recall(uint64_t inode, LeaseKinds kinds, const LeaseClaim& claim);
  bool recall_everywhere(LeaseKinds kinds);
  static constexpr Duration kRetryInterval = milliseconds(100);
  // Wakes those who wait when a lease has ended.
  Event& return_event() { return returned_; }
  void wake_all();

  bool is_active(const LeaseClaim& claim) const;
  uint64_t next_sequence() { return ++sequence_; }
  // Grants what it can of `possible`, under the newest sequence. Returns all that the holder has on the file.
  LeaseKinds grant(uint64_t inode, LeaseKinds possible, const LeaseClaim& claim, bool despite_contention = false);
  void note_change(uint64_t inode, const LeaseClaim& claim) { contention_.note_change(inode, claim.holder); }
  void note_removal(uint64_t inode, const LeaseClaim& claim);

  // A holder whose leases have expired may still have buffered writes, which must not replace newer data.
  void note_write(uint64_t inode, const LeaseClaim& claim);
  // The holder is still sending its buffer, so it is not forgotten.
  void note_flush(const LeaseClaim& claim);
  // Also true if this leader can't rule it out.
  bool is_overwritten(uint64_t inode, const LeaseClaim& claim) const;
  // Some holder may have opened files under leases that it has not returned.
  bool may_hide_opens() const;

 private:
  enum class State : uint8_t { inherited, active, expired };
  struct Recall {
    uint64_t inode = 0;
    Time since;
  };
  struct Holder {
    LeaseKinds wanted = 0;
    State state = State::inherited;
    uint64_t epoch = 0;
    Time expires{};
    size_t leases = 0;
    std::map<uint64_t, Recall> recalls{};              // by sequence
    uint32_t stalls = 0;                               // of the leader, since the last renewal
    std::optional<std::set<uint64_t>> write_leased{};  // as reported, or else when it expired while active
    std::set<uint64_t> overwritten{};
    std::shared_ptr<Event> recalled{};
  };
  struct Grant {
    uint64_t sequence = 0;  // of its last grant or recall
    LeaseKinds kinds = 0;
    LeaseKinds recalled = 0;
  };
  using Grants = std::map<std::pair<uint64_t, Id128>, Grant>;

  Holder& add_holder(Id128 id, LeaseKinds wanted);
  void drop_leases(Id128 id, Holder& holder);
  void revoke(Id128 id, Holder& holder);
  Duration stall_time() const;
  void extend_terms(Duration stall);
  void remove_holder(Id128 id);
  void take_back(Grants::iterator grant, LeaseKinds kinds);
  void send_recall(Grants::value_type& grant, LeaseKinds kinds);
  bool may_be_inherited(LeaseKinds kinds, const LeaseClaim& claim) const;

  Loop& loop_;
  size_t& leases_of_reactor_;
  const uint64_t id_;
  uint64_t sequence_ = 0;
  std::map<Id128, Holder> holders_;
  std::set<Id128> inactive_;
  bool holders_changed_ = false;
  Grants grants_;
  Contention contention_;
  LeaseKinds withheld_ = 0;  // while they are recalled everywhere
  Time withheld_until_{};
  Time last_expiry_;
  std::optional<Time> commit_began_;
  bool is_stalled_ = false;
  Event returned_;
};

}  // namespace cairn::file
