// Converter: works off the ConversionRecords of the groups that this reactor leads, a page of versions at a time.
//
// A bucket's record has the place to continue at, so a new leader takes over there. Two that work at once do no harm,
// since each swap is conditional.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "object/placement/data_mover.h"
#include "object/placement/groups.h"

namespace cairn::object {

class Converter {
 public:
  // Runs in the core's background until that is closed. `may_lack_writes`: see BucketWorker::Options.
  Converter(Core& core, ObjectStore& store, Buckets& buckets, DataMover& mover, LocalGroups local_groups,
            std::function<bool()> may_lack_writes);

 private:
  struct Job {
    Id128 bucket;
    std::string name;
    ObjectName version;
    Result<uint64_t> moved = Error(Errc::cancelled);
  };

  Task<void> run();
  // Each returns whether it has got on, and there may be more.
  Task<Result<bool>> work_in(engine::GroupId group);
  Task<Result<bool>> convert_versions(engine::GroupId group);
  Task<Result<bool>> convert_bucket(engine::GroupId group, kv::KeyValue stored);
  Task<Result<void>> convert_page(ConversionRecord* record);
  // So that every later commit knows the bucket's new pool.
  Task<Result<void>> announce_pool(const ConversionRecord* record);
  // A few at a time. With `in_order`, none begins after a transient error.
  Task<void> run_jobs(std::vector<Job>* jobs, bool in_order);
  Task<void> take_jobs(std::vector<Job>* jobs, size_t* next, bool in_order);
  CallContext context(Id128 bucket = {}) const {
    return {.cancel = core_.background.token(), .bucket = bucket, .background = true};
  }

  Core& core_;
  ObjectStore& store_;
  Buckets& buckets_;
  DataMover& mover_;
  LocalGroups local_groups_;
  std::function<bool()> may_lack_writes_;
  std::map<engine::GroupId, std::string> cursors_;  // among the records of single versions
};

}  // namespace cairn::object
