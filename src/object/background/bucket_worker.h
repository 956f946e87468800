// BucketWorker: what happens to buckets without a request, for the groups that this reactor leads.
//
//   every few seconds    objects whose time of deletion has come; events for webhooks, more often while there are any
//                        index ranges that have grown
//   after a loss         the repair of indexes; buckets that the directory has forgotten
//   every interval       lifecycle rules; merging of usage records; the size of every index range
//
// After a change of leader two workers may briefly do the same. Removals are conditional, and events may be repeated.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "object/accounts/usage.h"
#include "object/background/event_sender.h"
#include "object/core.h"
#include "object/index/splitter.h"
#include "object/placement/groups.h"
#include "object/replication/options.h"

namespace cairn::object {

class BucketWorker {
 public:
  struct Options {
    Duration lifecycle_interval = seconds(3600);
    HttpCaller* caller = nullptr;  // outlives the worker. Null: events stay stored
    std::string region{};
    IndexLimits index_limits{};
    LocalGroups local_groups = nullptr;
    // Whether an absent node may have writes that this one lacks. They could save an object or upload from its expiry.
    std::function<bool()> may_lack_writes = nullptr;
    ReplicationOptions replication{};
  };
  // Runs in the core's background until that is closed.
  BucketWorker(Core& core, ObjectStore& store, Buckets& buckets, UsageCounters& usage, Options options);

 private:
  using Step = Task<Result<void>> (BucketWorker::*)(engine::GroupId);
  using BucketStep = Task<Result<void>> (BucketWorker::*)(BucketRecord);
  Task<void> repeat(Step step, Duration first, Duration period, const char* what);
  Task<Result<void>> delete_expired(engine::GroupId group);
  Task<Result<void>> split_indexes(engine::GroupId group) { return splitter_.poll(group); }
  Task<Result<void>> for_each_bucket(engine::GroupId group, BucketStep step);
  Task<Result<void>> restore_buckets(engine::GroupId group);
  Task<Result<void>> restore_bucket(BucketRecord record);
  Task<Result<void>> maintain_buckets(engine::GroupId group) {
    return for_each_bucket(group, &BucketWorker::maintain_bucket);
  }
  Task<Result<void>> maintain_bucket(BucketRecord record);
  Task<void> send_events(Alarms* alarms);
  bool defers_expiry();
  CallContext context() const { return {.cancel = core_.background.token(), .background = true}; }

  Core& core_;
  ObjectStore& store_;
  Buckets& buckets_;
  UsageCounters& usage_;
  LocalGroups local_groups_;
  std::function<bool()> may_lack_writes_;
  Time deferred_until_ = Time::never();           // never: expiry is not deferred
  std::map<engine::GroupId, uint64_t> restored_;  // after which loss
  IndexSplitter splitter_;
  std::optional<EventSender> sender_;
};

}  // namespace cairn::object
