// NewObject: what every way of writing an object goes through: PUT, copy, manifest, form and archive.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "gateway/swift/call.h"

namespace cairn::swift {

struct NewObject {
  object::BucketPtr bucket;
  std::string key;
  object::Writer::Commit commit{};  // an ETag in it is what the client expects: 422 for another
  // Of the location's setter, for the container's own archive of versions. Null: the call's.
  objects::Requester* requester = nullptr;
  object::EncryptionChoice encryption{};  // none: the container's default
};

// Whoever reads a link may have more rights than its writer, so a guest may link only to what the guest may read.
Answer authorize_link(Call& call, const object::Bucket& bucket, const object::Link& link);

// Each authorizes, checks the name and the quotas, and archives the version that it replaces (archive.h).
Task<Outcome<object::ObjectInfo>> write_stream(Call& call, NewObject object, http::ByteSource& source,
                                               std::optional<uint64_t> size, uint64_t max_bytes);
// `stored_in`: the container that has the source as one object, whose data the copy may then share.
Task<Outcome<object::ObjectInfo>> write_copy(Call& call, NewObject object, object::Reader& source, uint64_t size,
                                             object::BucketPtr stored_in = nullptr);
Task<Outcome<object::ObjectInfo>> write_text(Call& call, NewObject object, std::string text);

// If-None-Match: *. Errors: 400.
Outcome<object::WriteConditions> conditions_of_write(const http::Headers& headers);
// 201, with what describes the object.
Answer send_created(Call& call, const object::ObjectInfo& info);

}  // namespace cairn::swift
