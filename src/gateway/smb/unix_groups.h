// The groups that have a gid, as Samba and NFS see them. A member is known by the uid of its account.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "file/client/file_client.h"
#include "gateway/smb/records.h"
#include "identity/catalog.h"
#include "object/directory.h"
#include "reactor/sync.h"

namespace cairn::smb {

// 0 stands for none. Errors: invalid_argument.
Result<uint32_t> checked_gid(uint64_t gid);
// Samba derives it from the gid, so it needs no database.
std::string group_sid(uint32_t gid);

// By gid. Each account must be in `groups_by_user`, as it is after Shares::resolve().
std::vector<UnixGroup> unix_groups_of(const Shares& shares, const identity::Catalog& catalog,
                                      const std::map<Id128, identity::Ids>& groups_by_user);
// The users who have lost a gid.
std::set<std::string> former_members(const std::vector<UnixGroup>& before, const std::vector<UnixGroup>& now);

// Finds the gids of a uid, on one reactor. It reads no accounts unless a group has a gid.
class GidLookup {
 public:
  GidLookup(file::FileClient& files, object::Directory& users)
      : files_(files), users_(users), reader_(files.loop(), 1) {}

  // A user of the domain also has those that winbind gives its groups. An unknown or disabled user has none.
  Task<Result<std::vector<uint32_t>>> gids_of(uint32_t uid, client::CallContext context);

 private:
  // `revision` is that of the shares' record. Errors: not_found.
  Task<Result<object::UserPtr>> find_local_user(uint32_t uid, uint64_t revision, client::CallContext context);
  Task<Result<void>> refresh(uint64_t revision, client::CallContext context);

  file::FileClient& files_;
  object::Directory& users_;
  Semaphore reader_;  // One request at a time scans the accounts.
  std::optional<uint64_t> revision_;
  std::unordered_map<uint32_t, std::pair<std::string, Id128>> users_by_uid_;
};

}  // namespace cairn::smb
