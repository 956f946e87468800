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

class Acl {
 public:
  // FUSE reads an ACL into one page.
  static constexpr size_t kMaxBytes = 4096;

  // None: the bytes are no valid ACL.
  static std::optional<Acl> parse(std::string_view bytes);
  std::string bytes() const;

  // Whether it says more than a mode can.
  bool is_extended() const { return entries_.size() > 3; }
  // The nine permission bits. The mask, if there is one, takes the place of the group.
  uint32_t mode() const;
  void set_mode(uint32_t mode);
  // Attributes::acl_rights, for a caller who is not the owner.
  uint8_t rights_of(const Caller& caller, uint32_t owning_group) const;

 private:
  struct Entry {
    uint16_t tag = 0;
    uint16_t permissions = 0;
    uint32_t id = 0;

    auto fields(this auto& self) { return std::tie(self.tag, self.permissions, self.id); }
  };

  Acl() = default;
  auto& group_class(this auto& self) { return self.entries_[self.entries_.size() - 2]; }

  std::vector<Entry> entries_;
};

}  // namespace cairn::file
