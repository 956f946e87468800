// SnapshotSet: the snapshots of one name for a selection. A source that fails does not stop the others.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "backup/jobs/manager_state.h"

namespace cairn::backup {

class SnapshotSet {
 public:
  static constexpr const char* kScheduleLabel = "cairn/schedule";
  static constexpr const char* kManualLabel = "cairn/backup";
  // A group's snapshot is one change of the volume catalog, which has at most 1 MiB.
  static constexpr size_t kMaxGroupVolumes = 1000;

  struct Member {
    Source source{};
    Snapshot snapshot{};
    Result<void> status{};  // later steps skip a member that has failed
    size_t group = 0;       // the same for volumes that a schedule snapshots together; 0: none
  };

  SnapshotSet(ManagerState& state, CancelToken cancel) : state_(state), cancel_(cancel) {}

  // An unknown name, or a kind that cannot be listed, becomes a failed member.
  Task<void> select(Selection selection);
  // Can be repeated.
  Task<void> take(std::string name, ResourceLabels labels, bool group);
  // Uses existing snapshots. With a schedule, it drops the sources for which that has not taken one.
  Task<void> find(std::string name, std::string schedule);
  // Applies the schedule's retention to the sources that have their new snapshot.
  Task<Result<void>> prune(std::string schedule);

  std::vector<Member>& members() { return members_; }
  // The volumes of a group that the selection lacks, each as its member_key().
  const std::set<std::string>& left_out(size_t group) { return left_out_[group]; }
  // Errors: too_large, if the selected volumes cannot be one group.
  Result<void> check_group_size() const;
  // The first failure, with the number of the others.
  Result<void> status() const;

 private:
  void find_groups(const std::vector<Source>& unselected);
  Task<void> drop_late_volumes(std::string name, ResourceLabels labels);
  Task<void> take_together(std::vector<Member*> members, std::string name, ResourceLabels labels);
  Task<Result<void>> take_alone(Member* member, std::string name, ResourceLabels labels);
  Task<Result<void>> prune_source(const Member& member, std::string schedule);

  ManagerState& state_;
  const CancelToken cancel_;
  std::vector<Member> members_;
  std::map<size_t, std::set<std::string>> left_out_;  // by group
  bool labels_match_nothing_ = false;
  bool group_is_split_ = false;  // it was too large
};

// Its id, or its name if it does not exist.
std::string member_key(const Source& source);
bool snapshot_has_label(const Snapshot& snapshot, const std::string& name, const std::string& value);

}  // namespace cairn::backup
