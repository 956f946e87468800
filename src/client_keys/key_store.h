// KeyStore: the client keys in the system group.
//
//   ck/key/ name    KeyRecord
//   ck/revision     a random value, which every change replaces
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "client/client.h"
#include "reactor/loop.h"
#include "srpc/client_key.h"

namespace cairn::client_keys {

// A node honors a key for this long after the start of a read that has found it.
inline constexpr Duration kKeyLease = seconds(5);
inline constexpr size_t kMaxKeys = 4096;
inline constexpr size_t kMaxResourcesOfKey = 32;

struct Resource {
  Id128 id{};
  std::string name{};  // when the key was created

  auto fields(this auto& self) { return std::tie(self.id, self.name); }
};

enum class KeyState : uint8_t { active, expired, suspended };

struct KeyRecord {
  std::string name{};
  srpc::PublicKey client{};
  srpc::SharedKey server{std::array<std::byte, srpc::SharedKey::kBytes>{}};
  // Invariant: exactly one of the two is empty.
  std::vector<Resource> file_systems{};
  std::vector<Resource> volumes{};
  bool read_only = false;
  int64_t created_unix_ns = 0;
  int64_t expires_unix_ns = 0;  // 0: never
  // The system group's last loss when the key was created or resumed. A later one may have undone its removal.
  uint64_t loss = 0;
  std::string created_by{};  // the name of a token or login; empty: the admin token

  // Sets `client` and `server`.
  srpc::ClientKey generate(Rng& secrets);
  KeyState state(int64_t unix_ns, uint64_t last_loss) const;
  std::string encode() const;
  static Result<KeyRecord> decode(std::string_view bytes);
};

// For one operation. All methods have the client's errors, too.
class KeyStore {
 public:
  KeyStore(Loop& loop, client::Client& client, client::CallContext context)
      : loop_(loop), client_(client), context_(context) {}

  uint64_t last_loss() const;
  Task<Result<std::optional<std::string>>> revision();
  // By name.
  Task<Result<std::vector<KeyRecord>>> list();
  // Errors: invalid_argument, already_exists, condition_failed.
  Task<Result<KeyRecord>> add(KeyRecord key);
  // Errors: not_found.
  Task<Result<KeyRecord>> resume(std::string name);
  // Returns when no node honors the key. False: a group that did not respond may still apply a write that it had
  // accepted before. Errors: not_found.
  Task<Result<bool>> revoke(std::string name);

 private:
  Task<Result<std::string>> read(std::string name);
  Task<Result<void>> replace(std::string name, std::optional<std::string> before, std::optional<std::string> after);

  Loop& loop_;
  client::Client& client_;
  const client::CallContext context_;
};

}  // namespace cairn::client_keys
