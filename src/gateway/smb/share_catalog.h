// ShareCatalog: reads and changes the record of all shares, and keeps file systems in step with it.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "file/client/file_client.h"
#include "gateway/smb/records.h"

namespace cairn::smb {

// The stored record. None decodes as no shares. Errors: corrupt, unsupported.
std::string encode_shares(const Shares& shares);
Result<Shares> decode_shares(const std::optional<std::string>& stored);

class ShareCatalog {
 public:
  ShareCatalog(file::FileClient& files, client::CallContext context) : files_(files), context_(context) {}

  Task<Result<Shares>> read();
  // Without the accounts that have records of their own.
  Task<Result<Shares>> read_head();
  // None: the user has no account.
  Task<Result<std::optional<Account>>> find_account(std::string user);
  // Atomically; `edit` may be called more than once. Returns what is stored afterwards.
  Task<Result<Shares>> change(std::function<Result<void>(Shares&)> edit);

  // Share::posix_acls for a new share. Errors: condition_failed, if it can't have what is `wanted`.
  Task<Result<bool>> choose_posix_acls(const Share& share, std::optional<bool> wanted);
  // For a file system's first share: removes the sticky bit, unless `keeps_mode`, and sets the Windows ACL that new
  // files inherit, if any.
  Task<Result<void>> prepare_top_directory(const Share& share, bool keeps_mode = false);
  // After its shares have changed: the file system refuses other writers if they are SMB only.
  Task<Result<void>> apply_profile(Id128 file_system);

 private:
  Task<Result<void>> load_accounts(Shares& shares);
  Task<file::Reply> call(Id128 file_system, file::Operation operation);

  file::FileClient& files_;
  const client::CallContext context_;
};

}  // namespace cairn::smb
