// KeyedRequest: a request with an Idempotency-Key, for the routes whose response has a secret that is shown only once.
//
// A record under "T/request/" in the system group is stored before the first attempt. All attempts derive their secrets
// from its seed and the key, so a later one recognizes what an earlier one has created, wherever that was interrupted.
// Neither the key nor a secret is stored.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>

#include "admin/message.h"
#include "base/rng.h"
#include "base/sha256.h"
#include "base/time.h"
#include "client/client.h"

namespace cairn::admin {

// HMAC-SHA256 in counter mode.
class DerivedSecrets final : public Rng {
 public:
  explicit DerivedSecrets(const Sha256& key) : key_(key) {}
  uint64_t next() override;

 private:
  Sha256 key_;
  uint64_t counter_ = 0;
};

class KeyedRequest {
 public:
  static constexpr Duration kLifetime = seconds(int64_t{24} * 3600);

  // `request` outlives this.
  KeyedRequest(const Request& request, client::Client& client, Time deadline);

  // Finds or stores the record. Errors: invalid_argument; condition_failed, if the key was used for another request.
  Task<Result<void>> begin(int64_t now_unix_ns, Id128 new_seed);
  // An attempt has succeeded. No other may create anything: it would bring back a secret that has been revoked.
  bool is_complete() const { return record_.complete; }
  // The same sequence for each call and each attempt.
  DerivedSecrets secrets() const;
  Task<Result<void>> complete();

 private:
  struct Record {
    int64_t expires_unix_ns = 0;
    std::string digest{};  // of the request
    Id128 seed{};
    bool complete = false;

    auto fields(this auto& self) { return std::tie(self.expires_unix_ns, self.digest, self.seed, self.complete); }
    std::string seal() const;
    static Result<Record> unseal(std::string_view sealed);
  };

  Task<Result<void>> replace(std::string key, std::optional<std::string> before, std::optional<std::string> after);
  Task<Result<void>> erase_expired_neighbours(int64_t now_unix_ns);

  const Request& request_;
  client::Client& client_;
  client::CallContext context_;
  std::string key_;  // of the record
  Record record_;
};

}  // namespace cairn::admin
