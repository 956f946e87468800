// GET and HEAD of an object.
#pragma once

#include <string>

#include "gateway/objects/entity.h"
#include "gateway/swift/call.h"

namespace cairn::swift {

// What the query says: symlink=get and multipart-manifest=get stop at the link itself.
objects::Follow follow_of(const Call& call);

// `key`: in the call's container. `status`: 200, or that of an error whose page the object is.
Answer get_object(Call& call, std::string key, int status = 200);

// The content type, the metadata and the other stored headers.
void describe_attributes(Call& call, const object::Attributes& attributes);

}  // namespace cairn::swift
