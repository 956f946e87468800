// MasterKeys: one reactor's access to the master keys of SSE-S3 and SSE-KMS. Reads are cached, and see every change
// that was acknowledged before (kCacheLease).
//
// Only the system group says that a key doesn't exist, with Reason::no_encryption_key. Every failure of the key server
// is Errc::unavailable.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "object/http_caller.h"
#include "object/key_records.h"
#include "object/object_store.h"
#include "reactor/sync.h"

namespace cairn::object {

struct Core;
class TransitClient;

// How long a key is used after the key server has unwrapped it.
inline constexpr Duration kUnwrappedKeyLease = seconds(300);

class MasterKeys {
 public:
  struct Usable {
    uint64_t version = 0;  // for Encryption::key_version
    std::string bytes{};
  };

  explicit MasterKeys(Core& core);
  // The way to the key server. It outlives all requests.
  void set_caller(HttpCaller* caller) { caller_ = caller; }

  // Without `version`: the newest.
  Task<Result<Usable>> get(std::string name, std::optional<uint64_t> version, CallContext context);
  Task<Result<std::shared_ptr<const MasterKey>>> find(std::string name, CallContext context);
  Task<Result<std::vector<MasterKey>>> list(CallContext context);
  // Errors: already_exists.
  Task<Result<void>> create(std::string name, CallContext context);
  // Adds a version, and returns their number.
  Task<Result<size_t>> rotate(std::string name, CallContext context);
  // Replaces MasterKey::groups.
  Task<Result<void>> set_groups(std::string name, std::vector<uint64_t> groups, CallContext context);
  Task<Result<void>> remove(std::string name, CallContext context);

 private:
  friend class KeyServerControl;

  struct CachedKey {
    std::shared_ptr<const MasterKey> key{};
    Time until{};
  };
  struct Unwrapped {
    std::string bytes{};
    Time until{};
  };

  Task<Result<std::string>> unwrap(const KeyVersion& version, CallContext context);
  const std::string* find_unwrapped(uint64_t version) const;
  // Wraps the key, unless there is no key server or it is being removed.
  Task<Result<KeyVersion>> make_version(const std::optional<KeyServer>& server, std::string key);
  // Shared, because the settings may change while a request is in flight.
  std::shared_ptr<TransitClient> client_for(const KeyServer& server);

  Core& core_;
  HttpCaller* caller_ = nullptr;
  std::map<std::string, CachedKey> keys_;
  std::map<uint64_t, Unwrapped> unwrapped_;
  Semaphore unwrapping_;  // so that many requests for one key make one call
  std::shared_ptr<TransitClient> client_;
  uint64_t client_revision_ = 0;
};

}  // namespace cairn::object
