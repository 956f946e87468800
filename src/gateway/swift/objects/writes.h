// PUT, POST and DELETE of an object.
#pragma once

#include <string>

#include "gateway/swift/objects/new_object.h"

namespace cairn::swift {

Answer put_object(Call& call);
Answer post_object(Call& call);
Answer delete_object(Call& call);

// `link`: with its target, and the target's ETag if it is to be static. Errors: 409, if the target isn't that.
Task<Outcome<object::ObjectInfo>> write_symlink(Call& call, NewObject object, object::Link link);

// If the requester may. Errors: 404, if there was nothing, though a delete marker may have been made.
Task<Outcome<object::Removed>> remove_object(Call& call, object::BucketPtr bucket, object::ObjectName name,
                                             object::WriteConditions conditions);
// In the call's account. An empty key: the container.
Answer remove_by_path(Call& call, std::string container, std::string key);

}  // namespace cairn::swift
