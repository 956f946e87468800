// Groups of users and named policies, as the system group stores them from cluster format 4 on.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "access/policy.h"
#include "base/status.h"

namespace cairn::identity {

inline constexpr std::string_view kGroupPrefix = "D/group/";
inline constexpr std::string_view kPolicyPrefix = "D/policy/";

inline constexpr size_t kMaxGroups = 10'000;
inline constexpr size_t kMaxPolicies = 2'000;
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

}  // namespace cairn::identity
