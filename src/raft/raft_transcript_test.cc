// Stories of a group, one file each in transcripts/: commands, a line of dashes, and what is to be seen afterwards.
//
//   group N                     N members, of which nobody leads yet
//   run MILLISECONDS
//   propose MEMBER TEXT...      one entry for each word
//   crash, start, add MEMBER
//   cut A B / heal              between them nothing passes
//   transfer FROM TO
//   members LEADER VOTERS... [learners LEARNERS...]
//   quiet LEADER                the group goes quiet
//   heartbeats                  how many were sent since this was last asked
//   read MEMBER                 whether it may serve one without asking
//   forget MEMBER               it keeps no entries for others
//   status                      (at the end of each block, if nothing else is said)
//
// With CAIRN_REWRITE=1 the files are written anew with what was seen: read the difference before you keep it.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "raft/testing/group.h"

namespace cairn::raft {
namespace {

class Story {
 public:
  std::string run(const std::string& line) {
    std::istringstream words(line);
    std::string command;
    words >> command;
    const auto member = [&words] {
      uint32_t id = 0;
      words >> id;
      return MemberId(id);
    };
    if (command == "group") {
      std::vector<MemberId> voters;
      for (uint32_t i = 1, n = member().value; i <= n; ++i) voters.emplace_back(i);
      group_ = std::make_unique<Group>(1, voters, Group::Options{});
    } else if (command == "run") {
      group_->run(milliseconds(member().value));
    } else if (command == "propose") {
      const MemberId to = member();
      for (std::string text; words >> text;) {
        if (!group_->propose(to, text)) return "refused\n";
      }
    } else if (command == "crash") {
      group_->crash(member());
    } else if (command == "start") {
      group_->start(member());
    } else if (command == "add") {
      group_->add(member());
    } else if (command == "cut") {
      const MemberId a = member();
      group_->cut(a, member());
    } else if (command == "heal") {
      group_->heal();
    } else if (command == "forget") {
      const Group::Replica& replica = group_->at(member());
      replica.raft->forget(replica.applied);
    } else if (command == "transfer") {
      const MemberId from = member();
      if (!group_->at(from).raft->transfer(member(), group_->now())) return "refused\n";
    } else if (command == "quiet") {
      if (!group_->go_quiet(member())) return "refused\n";
    } else if (command == "heartbeats") {
      const uint64_t before = std::exchange(heartbeats_, group_->heartbeats());
      return std::to_string(heartbeats_ - before) + " heartbeats\n";
    } else if (command == "read") {
      return group_->at(member()).raft->may_read(group_->now()) ? "may read\n" : "must ask\n";
    } else if (command == "members") {
      return change_members(member(), words);
    } else if (command != "#" && !command.empty()) {
      return "unknown command " + command + '\n';
    }
    return {};
  }
  std::string status() const { return group_->failure() ? "BROKEN: " + *group_->failure() + '\n' : group_->status(); }

 private:
  std::string change_members(MemberId leader, std::istringstream& words) {
    std::vector<MemberId> voters;
    std::vector<MemberId> learners;
    std::vector<MemberId>* list = &voters;
    for (std::string word; words >> word;) {
      if (word == "learners") {
        list = &learners;
      } else {
        list->emplace_back(static_cast<uint32_t>(std::stoul(word)));
      }
    }
    const auto changed = group_->at(leader).raft->change_members(voters, learners);
    group_->follow_up(leader);
    return changed ? "" : changed.error().message() + '\n';
  }

  std::unique_ptr<Group> group_;
  uint64_t heartbeats_ = 0;
};

void play(const std::filesystem::path& path) {
  std::ifstream file(path);
  ASSERT_TRUE(file) << path;
  Story story;
  std::string seen;      // the file as it should be
  std::string expected;  // as it is
  std::string output;
  bool in_output = false;
  const auto end_block = [&] {
    if (in_output) seen += output + '\n';
    output.clear();
    in_output = false;
  };
  for (std::string line; std::getline(file, line);) {
    expected += line + '\n';
    if (line == "----") {
      seen += "----\n";
      output += story.status();
      in_output = true;
    } else if (in_output) {
      if (line.empty()) end_block();
    } else {
      seen += line + '\n';
      output += story.run(line);
    }
  }
  end_block();
  if (!expected.ends_with("\n\n")) expected += '\n';
  if (std::getenv("CAIRN_REWRITE") != nullptr) {
    std::ofstream(path) << seen.substr(0, seen.size() - 1);
  } else {
    EXPECT_EQ(seen, expected) << path.filename();
  }
}

// Two replicas restart, and the new leader can't read entry 1. Returns its commit index.
Index commit_with_unreadable_entry(bool follower_has_it) {
  const MemberId first(1);
  const MemberId second(2);
  const Outline empty(Index(), Term(), {.voters = {first, second}, .leaving = {}, .learners = {}});
  Outline full = empty;
  full.append({.term = Term(1)});
  SeededRng rng(1);
  const Ballot ballot{.term = Term(1), .vote = {}};
  Raft leader({.self = first}, rng, ballot, full, Time{});
  Raft follower({.self = second}, rng, ballot, follower_has_it ? full : empty, Time{});
  for (Time now{}; now < Time{} + seconds(5); now = now + milliseconds(10)) {
    leader.tick(now);
    leader.persisted(leader.log().last(), leader.log().last_term());
    const Raft::Output output = leader.take(now);
    for (const Request& request : output.requests) {
      if (const auto* vote = std::get_if<VoteRequest>(&request.what)) {
        leader.on_reply(second, *vote, follower.on_request(*vote, now), now);
      } else if (const auto* heartbeat = std::get_if<Heartbeat>(&request.what)) {
        leader.on_reply(second, *heartbeat, now, follower.on_request(*heartbeat, now));
      } else if (const auto& append = std::get<Append>(request.what); append.prev == Index()) {
        leader.on_unreadable(second, append, Index(1));
      } else {
        leader.on_reply(second, append, now, follower.on_request(append, now).reply, now);
      }
    }
  }
  return leader.commit();
}

TEST(RaftLeaderTest, AnUnreadableEntryIsCommittedOnlyIfTheFollowerHasIt) {
  EXPECT_EQ(commit_with_unreadable_entry(true), Index(2));
  EXPECT_EQ(commit_with_unreadable_entry(false), Index());
}

TEST(RaftTranscriptTest, StoriesEndAsTheyAreWritten) {
  size_t stories = 0;
  for (const auto& entry : std::filesystem::directory_iterator(CAIRN_RAFT_TRANSCRIPTS)) {
    play(entry.path());
    ++stories;
  }
  EXPECT_GE(stories, 5u);
}

}  // namespace
}  // namespace cairn::raft
