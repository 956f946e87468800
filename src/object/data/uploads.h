// Uploads: multipart uploads. Each part is a run of data of its own with a record; completing moves no data, it makes
// an object whose part table names the runs.
//
// Parts are committed under the condition that the upload exists and isn't frozen. Completing freezes it, so that the
// parts that it looks at are the parts that the object gets, and then replaces the object, deletes the upload and
// queues the part records (and what wasn't named) for deletion, in one batch. Each of these batches also counts
// its change in the bucket's usage.
#pragma once

#include <string>

#include "object/index/objects.h"

namespace cairn::object {

class Uploads {
 public:
  Uploads(Core& core, IndexRouter& router, Session& session, Objects& objects, UsageCounters& usage, Quotas& quotas)
      : core_(core), router_(router), session_(session), objects_(objects), usage_(usage), quotas_(quotas) {}

  struct Found {
    Buckets::Ref bucket;
    Id128 id;
    UploadRecord record;
  };
  // Errors: Reason::no_bucket, Reason::no_upload.
  Task<Result<Found>> find(std::string bucket, std::string key, std::string upload_id, CallContext context);

  Task<Result<std::string>> create(std::string bucket, std::string key, ObjectStore::UploadOptions options,
                                   CallContext context);
  Task<Result<ObjectInfo>> commit_part(Found upload, std::string key, uint32_t number, DataSink& sink,
                                       Writer::Commit commit, CallContext context);
  // Whether a part of this size would exceed a quota now.
  Task<Result<void>> check_quota(Found upload, std::string key, uint32_t number, uint64_t size, CallContext context);
  Task<Result<ObjectStore::PartList>> list_parts(Found upload, uint32_t after, size_t limit, CallContext context);
  Task<Result<ObjectInfo>> complete(std::string bucket, std::string key, std::string upload_id,
                                    ObjectStore::Completion completion, CallContext context);
  Task<Result<void>> abort(std::string bucket, std::string key, std::string upload_id, CallContext context);

 private:
  // What an upload's parts are once nothing changes them any more.
  struct Assembly {
    PartTable table;
    uint64_t size = 0;
    uint64_t left_over_size = 0;
    std::vector<DataRef> left_over;  // data of parts that were not named
  };
  Task<Result<Assembly>> assemble(const Found& upload, const ObjectStore::Completion& completion, CallContext context);
  Task<Result<ObjectInfo>> complete_frozen(const Found& upload, std::string key,
                                           const ObjectStore::Completion& completion, class Freeze& freeze,
                                           bool& try_again, CallContext context);
  Task<Result<std::optional<ObjectInfo>>> completed_before(std::string bucket, std::string key, Id128 upload,
                                                           const ObjectStore::Completion& completion,
                                                           CallContext context);
  // None: the upload has been aborted.
  Task<Result<std::optional<Guard>>> try_abort(Found upload, std::string key, class Freeze* freeze,
                                               CallContext context);
  // `bytes`: by how much the upload's parts grow.
  Task<Result<void>> admit_part(const Found& upload, std::string key, int64_t bytes, bool commits, CallContext context);
  // Adds a change of the bucket's usage to the commit.
  std::optional<UsageCounters::Pending> count(Commit& commit, const Buckets::Ref& ref, std::string_view key,
                                              const Usage& change);

  Core& core_;
  IndexRouter& router_;
  Session& session_;
  Objects& objects_;
  UsageCounters& usage_;
  Quotas& quotas_;
};

}  // namespace cairn::object
