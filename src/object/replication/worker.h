// ReplicationWorker: finds the marks and jobs in the groups that this reactor leads, and keeps one task running for
// each index range and kind. The leader of the system group also reports all buckets to health and metrics.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "object/placement/groups.h"
#include "object/replication/send/mark_queue.h"

namespace cairn::object {

class ReplicationWorker {
 public:
  // Runs in the core's background until that is closed.
  ReplicationWorker(ReplicationContext& context, Replication& replication, LocalGroups local_groups);

 private:
  Task<void> poll();
  Task<Result<void>> find_work(engine::GroupId group);
  Task<void> work(engine::GroupId group, std::string prefix);
  Task<Result<void>> run_job(engine::GroupId group, std::string key);
  bool leads(engine::GroupId group) const;
  Task<void> watch();
  Task<void> audit_remotes();
  void report(const std::vector<ReplicationStatus>& statuses);

  ReplicationContext& context_;
  Core& core_;
  Replication& replication_;
  LocalGroups local_groups_;
  std::vector<engine::GroupId> led_;  // as of the last poll
  std::set<std::string> running_;     // the prefixes that have a task
  MarkQueue::BusyKeys busy_keys_;
};

}  // namespace cairn::object
