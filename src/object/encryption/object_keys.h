// The key of one object: made for a new one, and recovered from the record of a stored one.
//
// Both fail with Reason::restricted_key unless the context's user may use the named key.
#pragma once

#include <string>

#include "object/core.h"
#include "object/directory.h"

namespace cairn::object {

struct ObjectKey {
  Encryption stored{};
  std::string key{};  // empty: no encryption
};

// The managed key is made when it is first needed. Errors: Reason::no_encryption_key.
Task<Result<ObjectKey>> make_object_key(Core& core, Directory& directory, EncryptionChoice choice, CallContext context);
// Of a managed or a named key. Errors: Reason::no_encryption_key, also when another key has its name now.
Task<Result<std::string>> recover_object_key(Directory& directory, Encryption stored, CallContext context);

}  // namespace cairn::object
