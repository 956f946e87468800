// S3's access control lists, and the bucket settings that limit them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::access {

// The built-in user. Records without a user belong to it.
inline constexpr std::string_view kAdministrator = "admin";

// The values of the enumerations in this file are stored.
enum class Permission : uint8_t { read, write, read_acp, write_acp, full_control };

struct Grant {
  enum class Grantee : uint8_t { user, all_users, authenticated_users };
  Grantee grantee = Grantee::user;
  std::string user{};
  Permission permission = Permission::read;
  // Of the user that had the name when the grant was made. A later user of that name has another one.
  uint64_t incarnation = 0;

  bool is_public() const { return grantee != Grantee::user; }
  // As S3 shows them, which is without the incarnation.
  bool operator==(const Grant& other) const {
    return grantee == other.grantee && user == other.user && permission == other.permission;
  }
};
using Acl = std::vector<Grant>;
inline constexpr size_t kMaxGrants = 100;

inline bool is_public(const Acl& acl) { return std::ranges::any_of(acl, &Grant::is_public); }

enum class Ownership : uint8_t {
  unset,  // as object_writer
  object_writer,
  bucket_owner_preferred,
  bucket_owner_enforced,  // S3 ACLs have no effect
};

struct PublicAccessBlock {
  bool block_public_acls = false;
  bool ignore_public_acls = false;
  bool block_public_policy = false;
  bool restrict_public_buckets = false;
};

}  // namespace cairn::access
