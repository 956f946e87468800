// ParityScrub: checks each coded position of one reactor after every scrub of its shard.
// docs/design/erasure.md has the reasons.
//
// A stripe takes the next step only if the last one has not shown its parity to be right:
//
//   1 compare the signatures that the scrubs have stored
//   2 have the holders read the fragments that lack a signature, and compare again
//   3 compute the parity fragment from k others; only this step reports a mismatch
//
// A data position checks too, because its scrub may have replaced signatures that the parity positions have compared
// already. Unless requested, it leaves stripes without signatures to them. It reports data that no parity confirms.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/alarms.h"
#include "erasure/rebuild/fragment_repair.h"
#include "erasure/scrub/checked_passes.h"
#include "erasure/scrub/mismatch_record.h"

namespace cairn::erasure {

// Null: the place is not on this reactor.
engine::Shard* shard_at(const replica::GroupHost& host, const control::ReplicaEntry& place);

class ParityScrub {
 public:
  // All outlive it.
  ParityScrub(replica::GroupHost& host, Stripes& stripes, FragmentRepair& repair, Registry& registry, Alarms& alarms);

  // Starts the checks that have become due.
  void poll();
  Task<void> close();

  // Follows Shard::start_scrub(): checks all positions as soon as those scrubs end.
  void request();
  // A requested check has not ended.
  bool is_requested() const;
  // The positions that it has yet to finish.
  uint64_t requested_positions() const;
  // Since the last request, or the start.
  uint64_t mismatches() const { return mismatches_.value() - mismatches_at_request_; }
  // Why the last requested check left parity unchecked. Empty if it did not.
  const std::string& incomplete_reason() const { return incomplete_reason_; }
  // The groups, on any node, that may hold the wrong fragment of a recorded mismatch.
  std::set<engine::GroupId> mismatched_groups() const;

 private:
  struct Check {
    uint64_t passes = 0;                     // of its shard
    std::optional<engine::ChunkId> after{};  // none: it is not due
    bool may_be_pending = false;             // from before this reactor had the position
    bool is_requested = false;
    bool starts_over = false;
    uint32_t failures = 0;  // in a row
    Time retry_at{};
    std::optional<engine::ChunkId> repeat_after{};  // precedes the first stripe that could not be read
    bool is_repeat = false;
  };

  // Invariant: only this adds or removes checks, and never removes the one that is running.
  void follow_scrubs();
  Task<void> run();
  Task<Result<void>> check_page(engine::GroupId group, Check* check);
  Task<void> check_by_reading(engine::GroupId group, engine::ChunkId stripe, bool uses_signatures);
  void note_incomplete(engine::GroupId group, const Error& error);
  bool can_decode(engine::GroupId group);
  Task<void> rest(const Check* check, Time began);

  replica::GroupHost& host_;
  FragmentClient& client_;
  SuspectParity& suspects_;
  FragmentRepair& repair_;
  MismatchRecord record_;
  CheckedPasses checked_{client_};
  Counter& mismatches_;
  uint64_t mismatches_at_request_ = 0;
  std::string incomplete_reason_;
  std::map<engine::GroupId, Check> checks_;
  std::optional<engine::GroupId> running_;
  Scope scope_;
};

}  // namespace cairn::erasure
