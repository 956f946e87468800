// AccessKeys: kept in the system group. Every request needs one, so found keys are cached (kCacheLease).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "identity/key_uses.h"
#include "object/core.h"

namespace cairn::object {

class AccessKeys {
 public:
  explicit AccessKeys(Core& core);

  Task<Result<void>> put(ObjectStore::AccessKey key, CallContext context);
  Task<Result<ObjectStore::AccessKey>> get(std::string access_key, CallContext context);
  Task<Result<void>> remove(std::string access_key, CallContext context);
  Task<Result<std::vector<ObjectStore::AccessKey>>> list(CallContext context);
  Result<void> use(const ObjectStore::AccessKey& key);

 private:
  struct Cached {
    ObjectStore::AccessKey key;
    Time until;
  };

  Core& core_;
  identity::KeyUses uses_;
  std::map<std::string, Cached, std::less<>> cache_;
};

}  // namespace cairn::object
