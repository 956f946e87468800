// KeyUses: when each access key was last used. A reactor stores that at most once an hour for a key, in the background.
// The time has a record of its own, so it can't bring a removed key back, and it doesn't change configuration backups.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <unordered_set>

#include "client/client.h"
#include "reactor/scope.h"

namespace cairn::identity {

// The value is Unix nanoseconds in decimal.
inline constexpr std::string_view kKeyUsePrefix = "D/used/";

// By access key.
Task<Result<std::map<std::string, int64_t>>> read_key_uses(client::Client& client, client::CallContext context);

class KeyUses {
 public:
  // `key_prefix`: of the keys' own records. `background` is closed before this is destroyed.
  KeyUses(Scope& background, client::Client& client, std::string_view key_prefix)
      : background_(background), client_(client), key_prefix_(key_prefix) {}

  // `created_unix_ns` tells the key from an earlier one of its name.
  void note(const std::string& access_key, int64_t created_unix_ns, int64_t now_unix_ns);

 private:
  Task<void> flush();
  Task<Result<void>> store(const std::map<std::string, int64_t>& uses);

  Scope& background_;
  client::Client& client_;
  const std::string key_prefix_;
  int64_t hour_ = 0;
  std::unordered_set<uint64_t> noted_;  // hashes of the keys that were used in this hour
  std::map<std::string, int64_t> pending_;
  bool flushing_ = false;
};

}  // namespace cairn::identity
