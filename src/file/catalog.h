// Catalog: the names of file systems, and what administrators do with them. Its errors are meant for people.
//
// The system group maps "F/" name to the file system's id; all else is in the file system's own group. A file system
// is formatted before it gets its name and destroyed before it loses it, so an entry without one counts as absent.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "file/file_client.h"

namespace cairn::file {

struct FileSystem {
  Id128 id{};
  Config config{};
  Usage usage{};
  std::string pool{};
  bool available = true;  // false: its group doesn't respond or has lost it, and only its name and pool are known
};

class Catalog {
 public:
  using CallContext = client::CallContext;

  explicit Catalog(FileClient& files) : files_(files) {}

  // Exported to this machine only. `secrets`: fit for keys. An empty `pool` is the default pool.
  Task<Result<FileSystem>> create(std::string name, op::SetQuota quota, Rng& secrets, CallContext context,
                                  std::string pool = {});
  // Errors: not_found.
  Task<Result<FileSystem>> find(std::string name, CallContext context);
  Task<Result<std::vector<FileSystem>>> list(CallContext context);
  // Errors: condition_failed, if it has files or snapshots and `with_content` is not set. With that, an unavailable one
  // loses only its name.
  Task<Result<void>> remove(std::string name, bool with_content, CallContext context);

  // These return the file system as it is afterwards.
  Task<Result<FileSystem>> set_quota(std::string name, op::SetQuota quota, CallContext context);
  Task<Result<FileSystem>> set_export(std::string name, op::SetExport change, CallContext context,
                                      std::optional<bool> server_groups = {});
  Task<Result<FileSystem>> create_snapshot(std::string name, std::string snapshot, CallContext context);
  Task<Result<FileSystem>> remove_snapshot(std::string name, std::string snapshot, CallContext context);

 private:
  Task<Result<std::optional<std::string>>> read_entry(const std::string& name, CallContext context);
  Task<Result<void>> replace_entry(const std::string& name, std::optional<std::string> old,
                                   std::optional<std::string> entry, CallContext context);
  Task<Result<FileSystem>> describe(const std::string& name, std::optional<std::string> entry, CallContext context);
  FileSystem unavailable(const std::string& name, Id128 id) const;
  Task<Status> change(Id128 id, Operation operation, CallContext context);

  FileClient& files_;
};

// For a file system with files whose name was lost, or was removed while it was unavailable. Errors: the client's;
// already_exists, if another one has the name.
Task<Result<void>> restore_catalog_entry(client::Client& client, std::string name, Id128 id,
                                         client::CallContext context);

}  // namespace cairn::file
