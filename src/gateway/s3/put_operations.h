// What stores bytes: PutObject, UploadPart, CopyObject, UploadPartCopy. All stream: a bounded window of the body is in
// memory, however large the object is.
#pragma once

#include "gateway/s3/call.h"
#include "gateway/s3/payload.h"

namespace cairn::s3 {

inline constexpr uint64_t kMaxPutBytes = uint64_t{5} << 30;  // of one PUT, one part, one copy

Answer put_object(Call& call);
Answer upload_part(Call& call);
Answer copy_object(Call& call);
Answer upload_part_copy(Call& call);

// Body into writer, then commit. Sets the headers that describe the result.
Task<S3Result<object::ObjectInfo>> store_payload(Call& call, Payload& payload, object::Writer& writer,
                                                 object::Writer::Commit commit, uint64_t min_bytes = 0);

// The groups of headers that an operation acts on.
struct Takes {
  bool acl = false;
  bool encryption = false;
  bool tags_and_lock = false;
  bool source_key = false;
  bool size_and_time = false;
  bool storage_class = false;
};
inline constexpr Takes kNewObjectTakes{.acl = true, .encryption = true, .tags_and_lock = true, .storage_class = true};
// NotImplemented for headers that ask for what this server or this operation doesn't do, and InvalidStorageClass:
// going on without it would break a promise that the client takes for given.
S3Result<void> check_unsupported_headers(const http::Headers& headers, Takes takes = {});

}  // namespace cairn::s3
