// DataMover: moves the data of one version to the pool that it belongs in.
//
// It copies the stored bytes, encrypted or not, under a new id. One batch then swaps the reference and queues the
// original, so readers see either, and the version keeps its ETag, time, id and lock. A copy in a coded pool must have
// all its fragments first.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "object/index/objects.h"

namespace cairn::object {

class DataMover {
 public:
  DataMover(Core& core, Session& session, Objects& objects) : core_(core), session_(session), objects_(objects) {}

  // Returns the bytes that it has moved: none if the version is in place, or gone. Errors: corrupt, if its data is
  // lost or fails the SourceCheck; Reason::no_bucket; others that may pass.
  Task<Result<uint64_t>> move(std::string bucket, ObjectName name, CallContext context);

 private:
  struct Copies;
  // None: the version has changed meanwhile.
  Task<Result<std::optional<uint64_t>>> try_move(std::string bucket, ObjectName name, Objects::FoundPtr found,
                                                 CallContext context);
  Task<Result<DataRef>> copy_run(Copies* copies, DataRef run, std::string etag, CallContext context);

  Core& core_;
  Session& session_;
  Objects& objects_;
};

}  // namespace cairn::object
