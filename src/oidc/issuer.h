// Issuer: one provider's server, with the endpoints and keys that it has published.
//
// Anyone can send a token with an unknown key, so fetches are spaced, and only one is in flight. A failed one keeps
// the keys: an outage of the provider must not stop programs whose tokens are still valid.
#pragma once

#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>

#include "base/reason.h"
#include "object/http_caller.h"
#include "oidc/key_set.h"
#include "oidc/settings.h"
#include "oidc/token.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::oidc {

// It names no cause, since the caller is unknown.
inline Error issuer_unreachable() {
  return {Errc::unavailable, Reason::issuer_unreachable,
          "the identity provider is unavailable or misconfigured; 'cairn oidc test' shows an administrator why"};
}

// OpenID Connect Discovery 1.0, section 3.
struct Endpoints {
  std::string authorization{};
  std::string token{};
  std::string userinfo{};  // may be empty
  std::string keys{};
  bool takes_basic = true;           // or else the client's secret in the body
  bool names_issuer = false;         // in its redirects (RFC 9207)
  bool has_public_subjects = false;  // Otherwise it may give a person another `sub` for each client.

  // Errors: invalid_argument.
  static Result<Endpoints> parse(std::string_view text, const Settings& settings);
};

class Issuer {
 public:
  static constexpr Duration kFreshTime = seconds(300);
  static constexpr Duration kStaleTime = seconds(24L * 3600);
  static constexpr Duration kFetchInterval = seconds(5);
  static constexpr Duration kStaleFetchInterval = seconds(30);
  static constexpr Duration kRefusalMemory = seconds(900);

  struct Fault {
    std::string step;  // "discovery", "keys" or "client"
    std::string cause;
  };

  // Both outlive it.
  Issuer(Loop& loop, object::HttpCaller& caller, Settings settings)
      : loop_(loop), caller_(caller), settings_(std::move(settings)), fetcher_(loop, 1) {}

  const Settings& settings() const { return settings_; }
  bool needs_discovery() const;

  // Makes endpoints() and keys() valid. Errors: unavailable.
  Task<Result<void>> load();
  // Unless the last fetch has ended less than `interval` ago.
  Task<void> fetch(Duration interval);
  const Endpoints& endpoints() const { return endpoints_; }
  const KeySet& keys() const { return keys_; }
  // Of the last fetch.
  const std::optional<Fault>& fault() const { return fault_; }

  // Whether the token endpoint has lately refused Cairn's client id or secret, and issued no token since.
  bool refuses_client() const { return client_refused_at_ && loop_.now() < *client_refused_at_ + kRefusalMemory; }
  void note_client(bool is_refused) { client_refused_at_ = is_refused ? std::optional(loop_.now()) : std::nullopt; }

  // Checks its issuer, signature and times, but not its audience. Errors: unauthenticated, unavailable.
  Task<Result<void>> verify(const Token& token, int64_t now_unix_ns);
  // With the provider's authority and proxy. Errors: unavailable, which names the URL.
  Task<Result<object::HttpCaller::Response>> call(object::HttpCaller::Request request);
  // The same, also for any status but 200.
  Task<Result<std::string>> get(object::HttpCaller::Request request);

 private:
  bool is_younger_than(Duration age) const { return loaded_at_ && loop_.now() - *loaded_at_ < age; }
  Task<Result<void>> fetch_endpoints();
  Task<Result<void>> fetch_keys();

  Loop& loop_;
  object::HttpCaller& caller_;
  const Settings settings_;
  Semaphore fetcher_;
  Endpoints endpoints_;
  KeySet keys_;
  std::optional<Time> loaded_at_;
  std::optional<Time> tried_at_;
  std::optional<Fault> fault_;
  std::optional<Time> client_refused_at_;
};
using IssuerPtr = std::shared_ptr<Issuer>;

}  // namespace cairn::oidc
