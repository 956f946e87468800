// Acl: a POSIX access control list, as Linux encodes it in an extended attribute.
//
// Invariant: the entries are sorted by tag. There is one each for the owner, the owning group and others, and a mask
// if any entry names a user or a group.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "file/types.h"

namespace cairn::file {

inline constexpr std::string_view kAccessAcl = "system.posix_acl_access";
inline constexpr std::string_view kDefaultAcl = "system.posix_acl_default";

constexpr bool is_acl_name(std::string_view xattr) { return xattr == kAccessAcl || xattr == kDefaultAcl; }

enum AclTag : uint8_t {
  kAclOwner = 1,
  kAclUser = 2,
  kAclOwningGroup = 4,
  kAclGroup = 8,
  kAclMask = 16,
  kAclOthers = 32
};

class Acl {
 public:
  // FUSE reads an ACL into one page.
  static constexpr size_t kMaxBytes = 4096;

  struct Entry {
    uint16_t tag = 0;
    uint16_t permissions = 0;
    uint32_t id = UINT32_MAX;  // of a named user or group

    auto fields(this auto& self) { return std::tie(self.tag, self.permissions, self.id); }
  };

  // None: the bytes are no valid ACL.
  static std::optional<Acl> parse(std::string_view bytes);
  std::string bytes() const;
  // Sorts the entries, and doesn't check them.
  static std::string bytes_of(std::vector<Entry> entries);
  static Acl of_mode(uint32_t mode);
  const std::vector<Entry>& entries() const { return entries_; }

  // Whether it says more than a mode can.
  bool is_extended() const { return entries_.size() > 3; }
  // The nine permission bits. The mask, if there is one, takes the place of the group.
  uint32_t mode() const;
  void set_mode(uint32_t mode);
  // Attributes::acl_rights, for a caller who is not the owner.
  uint8_t rights_of(const Caller& caller, uint32_t owning_group) const;

 private:
  Acl() = default;
  auto& group_class(this auto& self) { return self.entries_[self.entries_.size() - 2]; }

  std::vector<Entry> entries_;
};

// Both ACLs of a file.
struct AclPair {
  Acl access;
  std::optional<Acl> inherited{};  // the default ACL

  // The reply to op::GetAcls.
  std::string bytes() const;
  static std::optional<AclPair> parse(std::string_view bytes);
};

}  // namespace cairn::file
