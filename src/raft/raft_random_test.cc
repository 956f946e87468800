// Random histories of small groups. What must hold is checked by testing/group.h at each step.
#include <gtest/gtest.h>

#include <fmt/format.h>

#include "raft/testing/group.h"

namespace cairn::raft {
namespace {

uint64_t number_of(const char* variable, uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

// How often something happened in all histories: a test that never changes members says nothing about it.
struct Seen {
  uint64_t committed = 0;
  uint64_t crashes = 0;
  uint64_t changes = 0;
  uint64_t transfers = 0;
  uint64_t copies = 0;
  uint64_t reads = 0;
  uint64_t quiet_reads = 0;
};

class History {
 public:
  History(uint64_t seed, Seen* seen, PlantedBug bug = PlantedBug::none)
      : seen_(*seen),
        group_(seed, members(seed),
               {.loss_percent = static_cast<uint32_t>(seed % 4 * 5),
                .clocks_differ = true,
                .bug = bug,
                .ranked = seed % 3 == 0,
                .spare_interval = milliseconds(seed % 5 < 3 ? 100 : 0)}) {}

  const std::optional<std::string>& storm() {
    SeededRng& rng = group_.rng();
    for (int step = 0; step < 200 && !group_.failure(); ++step) {
      disturb(rng);
      for (uint64_t i = 0, n = rng.below(4); i < n; ++i) propose(rng);
      group_.run(milliseconds(static_cast<int64_t>(rng.below(rng.chance(1, 10) ? 3000 : 100))));
      if (rng.chance(1, 16)) idle(rng);
    }
    return group_.failure();
  }

  void run() {
    ASSERT_FALSE(storm()) << *group_.failure();
    recover();
  }

 private:
  static std::vector<MemberId> members(uint64_t seed) {
    std::vector<MemberId> ids;
    for (uint32_t i = 1; i <= 1 + seed % 5; ++i) ids.emplace_back(i);
    return ids;
  }
  MemberId any(SeededRng& rng) const {
    auto at = group_.replicas().begin();
    std::advance(at, rng.below(group_.replicas().size()));
    return at->first;
  }
  void propose(SeededRng& rng) {
    // Also to those who only take themselves for the leader.
    const MemberId to = rng.chance(1, 4) ? any(rng) : group_.leader();
    if (to != MemberId()) (void)group_.propose(to, fmt::format("c{}", ++commands_));
  }

  // Two faults meet a group that is quiet, or on its way there.
  void idle(SeededRng& rng) {
    const MemberId leader = group_.leader();
    if (leader == MemberId() || !group_.go_quiet(leader)) return;
    for (int faults = 0; faults < 2; ++faults) {
      group_.run(milliseconds(static_cast<int64_t>(rng.below(rng.chance(1, 2) ? 400 : 2000))));
      const Raft* raft = group_.at(leader).raft.get();
      seen_.quiet_reads += raft != nullptr && raft->is_quiet() && raft->may_read(group_.now()) ? 1 : 0;
      rng.chance(1, 3) ? group_.cut(leader, any(rng)) : disturb(rng);
    }
    group_.run(milliseconds(static_cast<int64_t>(rng.below(2000))));
  }

  void disturb(SeededRng& rng) {
    const MemberId one = any(rng);
    switch (rng.below(14)) {
      case 0:
        group_.crash(one);
        ++seen_.crashes;
        break;
      case 1:
      case 2:
        for (const auto& [id, replica] : group_.replicas()) group_.start(id);
        break;
      case 3:
        group_.cut(one, any(rng));
        break;
      case 4:
        group_.heal();
        break;
      case 5:
        if (group_.replicas().size() < 7) group_.add(MemberId(static_cast<uint32_t>(group_.replicas().size() + 1)));
        break;
      case 6:
        change_members(rng);
        break;
      case 7:
        if (group_.leader() != MemberId() && group_.at(group_.leader()).raft->transfer(one, group_.now())) {
          ++seen_.transfers;
        }
        break;
      case 8: {
        // Memory is short.
        const Group::Replica& replica = group_.at(one);
        if (replica.raft != nullptr) replica.raft->forget(replica.applied);
        break;
      }
      default:
        break;
    }
    for (const auto& [id, replica] : group_.replicas()) {
      if (replica.raft != nullptr) seen_.reads += replica.raft->may_read(group_.now()) ? 1 : 0;
    }
  }

  void change_members(SeededRng& rng) {
    const MemberId leader = group_.leader();
    if (leader == MemberId()) return;
    std::vector<MemberId> voters;
    std::vector<MemberId> learners;
    for (const auto& [id, replica] : group_.replicas()) {
      const uint64_t what = rng.below(3);
      if (what == 0) learners.push_back(id);
      if (what == 1) voters.push_back(id);
    }
    if (group_.at(leader).raft->change_members(voters, learners)) {
      ++seen_.changes;
      group_.follow_up(leader);
    }
  }

  // When nothing is broken any more, everybody goes on.
  void recover() {
    group_.heal();
    group_.set_loss(0);
    for (const auto& [id, replica] : group_.replicas()) group_.start(id);
    const std::string last = "last";
    const auto all_have_it = [&] {
      const MemberId leader = group_.leader();
      if (leader == MemberId()) return false;
      for (const MemberId id : group_.at(leader).raft->log().members().all()) {
        const Group::Replica& replica = group_.at(id);
        if (replica.applied == Index() || replica.log[replica.applied.value - 1].command != last) return false;
      }
      return true;
    };
    for (int tries = 0; tries < 20 && !all_have_it(); ++tries) {
      const MemberId leader = group_.leader();
      if (leader != MemberId()) (void)group_.propose(leader, last);
      (void)group_.run_until(all_have_it, seconds(3));
    }
    ASSERT_FALSE(group_.failure()) << *group_.failure();
    ASSERT_TRUE(all_have_it()) << group_.status();
    seen_.committed += group_.committed().size();
    for (const auto& [id, replica] : group_.replicas()) seen_.copies += replica.stored_base != Index() ? 1 : 0;
  }

  Seen& seen_;
  Group group_;
  uint64_t commands_ = 0;
};

TEST(RaftRandomTest, WhatMustHoldHoldsAndGroupsRecover) {
  const uint64_t first = number_of("CAIRN_RAFT_SEED", 1);
  const uint64_t count = number_of("CAIRN_RAFT_SEEDS", std::getenv("CAIRN_RAFT_SEED") == nullptr ? 1000 : 1);
  Seen seen;
  for (uint64_t seed = first; seed < first + count; ++seed) {
    SCOPED_TRACE(fmt::format("repeat it with CAIRN_RAFT_SEED={}", seed));
    History(seed, &seen).run();
    if (HasFatalFailure()) return;
  }
  if (count < 1000) return;
  EXPECT_GT(seen.committed, 1000u);
  EXPECT_GT(seen.crashes, 100u);
  EXPECT_GT(seen.changes, 100u);
  EXPECT_GT(seen.transfers, 100u);
  EXPECT_GT(seen.copies, 20u);
  EXPECT_GT(seen.reads, 1000u);
  EXPECT_GT(seen.quiet_reads, 1000u);
}

TEST(RaftRandomTest, FindsAQuietFollowerThatBreaksItsPromise) {
  Seen seen;
  uint64_t seed = 1;
  while (seed <= 1000 && !History(seed, &seen, PlantedBug::quiet_follower_votes).storm()) ++seed;
  EXPECT_LE(seed, 1000u);
}

}  // namespace
}  // namespace cairn::raft
