// What PutObject, CopyObject, POST and multipart uploads share: the owner, ACL, tags, lock and encryption of a new
// object.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "gateway/s3/call.h"
#include "gateway/s3/payload.h"

namespace cairn::s3 {

// Adds to `attributes` what the call's headers ask for, and checks that the requester may ask for it.
Task<S3Result<object::EncryptionChoice>> read_new_object(Call& call, object::Attributes& attributes);
// As an object's attributes have it. Errors: InvalidStorageClass, if no pool has it.
S3Result<std::string> read_storage_class(Call& call, std::string_view name);
// What can't be deleted must be known to have arrived whole. Errors: InvalidRequest.
S3Result<void> check_locked_upload(const Call& call, const object::Attributes& attributes, const Payload& payload);

// With the size as far as it is known, so that a quota refuses before the body is sent.
Task<S3Result<std::unique_ptr<object::Writer>>> open_writer(Call& call, object::EncryptionChoice encryption,
                                                            object::Writer::Contents contents);
Task<S3Result<std::unique_ptr<object::Writer>>> open_part_writer(Call& call, object::Encryption encryption,
                                                                 uint32_t number, uint64_t size);
// Those of CreateMultipartUpload that policies can ask for, and that its parts and its completion don't repeat.
std::map<std::string, std::string> policy_headers_of(const http::Headers& headers);
// The call's upload, if the requester may write its object, and the call's encryption headers agree with it.
Task<S3Result<object::ObjectStore::UploadOptions>> find_upload(Call& call);

// The call asks for it, and the requester may.
bool bypasses_governance(const Call& call, std::string_view key);

// What a new object gets if the request asks for `asked`, without its key.
object::Encryption encryption_to_expect(const Call& call, const object::EncryptionChoice& asked);

// The new object of a request whose response may begin before the commit (late_answer.h).
struct ExpectedObject {
  object::ObjectInfo info{};  // key, size, tags and encryption
  object::PendingVersion version{};

  // Before the work begins.
  Answer reserve_version(Call& call);
  // Sets the response's headers, and binds the commit to them.
  void announce(Call& call);
  // After the commit: sets them, unless they have been sent. Errors: SlowDown, if those name another version.
  S3Result<void> confirm(Call& call, const object::ObjectInfo& made) const;
};

void describe_new_version(Call& call, const object::ObjectInfo& info);
void describe_expiration(Call& call, const object::ObjectInfo& info);

}  // namespace cairn::s3
