// Groups of users, named policies and identity providers, as the system group stores them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "access/policy.h"
#include "base/rng.h"
#include "base/status.h"

namespace cairn::identity {

inline constexpr std::string_view kGroupPrefix = "D/group/";
inline constexpr std::string_view kPolicyPrefix = "D/policy/";
inline constexpr std::string_view kProviderPrefix = "D/provider/";
// From a user's outside id to its name. Invariant: it changes in one batch with the user.
inline constexpr std::string_view kOutsidePrefix = "D/outside/";

inline constexpr size_t kMaxGroups = 10'000;
inline constexpr size_t kMaxPolicies = 2'000;
inline constexpr size_t kMaxProviders = 64;
inline constexpr size_t kMaxProviderName = 24;  // It is part of its users' names.
inline constexpr size_t kMaxRetiredKeys = 16;   // A request with a wrong token is checked against each.
inline constexpr int64_t kRetiredKeySeconds = int64_t{12} * 3600;
inline constexpr size_t kMaxGroupsOfUser = 1'024;
inline constexpr size_t kMaxAttachedPolicies = 64;  // of one user or group

// Ids are random, so that a namesake inherits nothing, and a restore can add records to a cluster that has others.
using Id = uint64_t;
using Ids = std::vector<Id>;  // ascending and distinct

// Returns whether that changed anything.
bool set_member(Ids& ids, Id id, bool present);

// In the admin API. Each includes those before it. The values are stored.
enum class AdminRole : uint8_t { none, viewer, operator_role, administrator };

// It doesn't list its members: each user lists its groups.
struct Group {
  Id id = 0;
  std::string name{};
  int64_t created_unix_ns = 0;
  std::string outside_id{};  // "SOURCE:ID"; empty: it was created here. A source changes only its own records.
  std::string description{};
  AdminRole role = AdminRole::none;
  Ids policies{};
  uint32_t gid = 0;  // in files and their ACLs; 0: none. Invariant: no other group has it

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<Group> decode(std::string_view bytes);
};

struct NamedPolicy {
  Id id = 0;
  std::string name{};
  int64_t created_unix_ns = 0;
  std::string outside_id{};  // as a group's
  std::string text{};
  std::shared_ptr<const access::Policy> parsed{};  // set in a Catalog

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<NamedPolicy> decode(std::string_view bytes);
};

// The values are stored.
enum class ProviderKind : uint8_t { oidc, ldap };

// A server that vouches for users. They are known by its id, since its address can change.
struct Provider {
  // Verifies temporary credentials from before a rotation, since SDKs don't renew those that are refused.
  struct RetiredKey {
    std::string key{};
    int64_t retired_unix_ns = 0;
  };

  Id id = 0;
  std::string name{};
  int64_t created_unix_ns = 0;
  ProviderKind kind = ProviderKind::oidc;
  std::string settings{};                  // in the format of its kind, with secrets
  bool disabled = false;                   // locks its users out
  int64_t suspend_after_seconds = 0;       // a user that it hasn't confirmed for so long; 0: never
  std::string signing_key{};               // of the logins and temporary credentials that it leads to
  std::vector<RetiredKey> retired_keys{};  // newest first
  uint64_t disable_count = 0;              // a part of its users' credential epochs

  // Of the user or group that the server calls `subject`.
  std::string outside_id(std::string_view subject) const;
  // None: it is not one of this provider's.
  std::optional<std::string_view> subject_of(std::string_view outside) const;
  // Ends all that has been signed.
  void reset_keys(Rng& rng);
  void rotate_keys(Rng& rng, int64_t now_unix_ns);

  std::string encode() const;
  // Errors: corrupt, unsupported.
  static Result<Provider> decode(std::string_view bytes);
};
using ProviderPtr = std::shared_ptr<const Provider>;

// 0: no provider has made this outside id.
Id provider_id_of(std::string_view outside_id);

// Tokens whose bearers may act as the user that has it.
struct Trust {
  Id id = 0;  // Temporary credentials name it, and end with it.
  Id provider = 0;
  std::string audience{};
  std::string subject{};  // a pattern, with * and ?
};

}  // namespace cairn::identity
