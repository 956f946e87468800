// Rebuilder: keeps the positions of one reactor complete. docs/design/erasure.md has the reasons.
//
//   a position opens, or gets a new owner  ──▶ it compares its list with the others', and tells them to do the same
//   a writer could not reach a position    ──▶ the others remember the stripe, and tell that position when it responds
//   the shard has been scrubbed            ──▶ it compares the lists, and the ParityScrub checks a parity position
//
// Invariant: a position that lacks a fragment knows so, or is yet to compare its list, or another is yet to tell it.
// All that is in memory only, and a restart leads to the comparisons that replace it.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "erasure/rebuild/fragment_repair.h"
#include "erasure/rebuild/missing_stripes.h"
#include "erasure/rebuild/short_stripes.h"
#include "erasure/scrub/parity_scrub.h"

namespace cairn::erasure {

class Rebuilder {
 public:
  // All outlive it.
  Rebuilder(replica::GroupHost& host, FragmentClient& client, FragmentRepair& repair, ParityScrub& parity_scrub);

  void start() { scope_.spawn(&Rebuilder::run, this); }
  // After a change of the map.
  void wake() { wanted_.set(); }
  Task<void> close() { return scope_.close(); }

  // For the group of a position that this reactor owns.
  void add_own(const replica::Group& group, const MissingStripes& missing);
  void add_others(const replica::Group& group, const engine::ChunkId& stripe, Positions lacking);

  struct Status {
    uint64_t placed = 0;
    bool checking = true;
    bool behind = false;
    Positions lacking = 0;
    Positions unchecked = 0;
    std::string obstacle{};
    uint32_t doubts = 0;
  };
  // The fields are those of cluster::FragmentReport.
  Status status_of(const replica::Group& group) const;
  // Since there was last nothing to repair.
  struct Progress {
    uint64_t bytes = 0;
    Duration time{};
  };
  Progress progress() const;
  // Grows whenever a stripe is found to stay below k fragments.
  uint64_t signs_of_loss() const { return short_stripes_.confirmed(); }

 private:
  struct Position {
    engine::GroupId group;
    Time opened_at;
    uint64_t placed = 0;
    uint64_t scrubs = 0;  // of its shard
    bool gone = false;

    MissingStripes own{.any_other = true};
    bool was_complete = false;  // at some time since it opened, and no comparison has put that in doubt
    uint32_t doubts = 0;        // how often another position has forgotten what to tell it, since then
    bool working = false;
    bool is_checking = false;  // by the work in flight
    bool is_behind = false;
    Time retry_at{};
    Duration retry_pause{};
    std::string obstacle{};
    bool compare_due = false;  // without a reason for doubt

    std::map<uint32_t, MissingStripes> others{};  // by position
    std::map<uint32_t, MissingStripes> telling{};
    Time tell_at{};
    Positions told = 0;  // that they have missed writes, lately
    Time told_at{};
  };
  using PositionPtr = std::shared_ptr<Position>;

  Task<void> run();
  void follow_groups();
  Position& position_of(const replica::Group& group);
  bool is_current(const Position& position, const replica::Group& group) const;
  void start_work();
  size_t& work_like(const Position& position);
  Task<void> tell_others(PositionPtr position);
  Task<void> work(PositionPtr position);
  Task<void> compare(Position* position, MissingStripes* left);
  Task<void> repair_all(Position* position, std::vector<engine::ChunkId> stripes, bool certain, MissingStripes* left);
  Task<Result<void>> repair_stripe(Position* position, engine::ChunkId stripe, bool certain, MissingStripes* left);

  replica::GroupHost& host_;
  FragmentClient& client_;
  FragmentRepair& repair_;
  ParityScrub& parity_scrub_;
  std::map<engine::GroupId, PositionPtr> positions_;
  ShortStripes short_stripes_{client_};
  // Apart, since a rebuild may take hours, and a position counts as incomplete while its comparison waits.
  size_t rebuilds_ = 0;
  size_t checks_ = 0;
  std::optional<std::pair<Time, uint64_t>> repairs_began_;  // with the bytes that were repaired before
  Event wanted_;
  Scope scope_;
};

}  // namespace cairn::erasure
