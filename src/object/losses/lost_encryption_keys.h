// LostEncryptionKeys: finds the objects whose managed or named key the system group has forgotten in a loss. Their data
// may be intact, but nobody can decrypt it. A key that was removed on purpose looks the same after a loss.
#pragma once

#include <map>
#include <string>

#include "object/core.h"
#include "object/key_records.h"
#include "object/object_attributes.h"

namespace cairn::object {

class LostEncryptionKeys {
 public:
  // Errors: the client's, corrupt.
  Task<Result<bool>> affect(const Base& base, const Encryption& stored, client::CallContext context);

 private:
  std::map<std::string, MasterKey> known_;  // by name
};

}  // namespace cairn::object
