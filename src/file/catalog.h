// Catalog: the names of file systems, and what administrators do with them. Its errors are meant for people.
//
// The system group maps "F/" name to the file system's id and labels; all else is in its own group. A file system
// is formatted before it gets its name and destroyed before it loses it, so an entry without one counts as absent.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/resource_labels.h"
#include "file/client/file_client.h"

namespace cairn::file {

struct FileSystem {
  Id128 id{};
  Config config{};
  Usage usage{};
  std::string pool{};
  bool available = true;  // false: its group doesn't respond or has lost it, and only its name and pool are known
  ResourceLabels labels{};
  uint64_t sessions = 0;  // of FUSE mounts, and of NFS clients that have opened or locked a file
};

class Catalog {
 public:
  using CallContext = client::CallContext;

  // Whether staged file systems (types.h) can be created, found and listed. They can always be removed.
  enum class Staged : uint8_t { hidden, visible };

  explicit Catalog(FileClient& files, Staged staged = Staged::hidden) : files_(files), staged_(staged) {}

  // Exported to this machine only. `secrets`: fit for keys. An empty `pool` is the default pool.
  Task<Result<FileSystem>> create(std::string name, op::SetQuota quota, Rng& secrets, CallContext context,
                                  std::string pool = {}, ResourceLabels labels = {});
  // Errors: not_found.
  Task<Result<FileSystem>> find(std::string name, CallContext context);
  // `selects` is asked in the order of the names, before a file system's own group is. Empty: all.
  using Selector = std::function<bool(const std::string& name, const ResourceLabels& labels)>;
  Task<Result<std::vector<FileSystem>>> list(CallContext context, Selector selects = {});
  // Errors: condition_failed, if it has files or snapshots and `with_content` is not set. With that, an unavailable one
  // loses only its name.
  Task<Result<void>> remove(std::string name, bool with_content, CallContext context);

  // These return the file system as it is afterwards.
  Task<Result<FileSystem>> set_quota(std::string name, op::SetQuota quota, CallContext context);
  // `revise` may be called more than once.
  Task<Result<FileSystem>> set_labels(std::string name, std::function<Result<ResourceLabels>(ResourceLabels)> revise,
                                      CallContext context);
  Task<Result<FileSystem>> set_export(std::string name, op::SetExport change, CallContext context,
                                      std::optional<bool> server_groups = {});
  Task<Result<FileSystem>> create_snapshot(std::string name, std::string snapshot, CallContext context);
  Task<Result<FileSystem>> remove_snapshot(std::string name, std::string snapshot, CallContext context);

  // Moves a staged file system's entry to the name that op::Publish has given it. Errors: already_exists.
  Task<Result<void>> move_entry(std::string staged_name, FileSystem published, CallContext context);

 private:
  bool hides(std::string_view name) const { return staged_ == Staged::hidden && is_staged_name(name); }
  Task<Result<std::optional<std::string>>> read_entry(const std::string& name, CallContext context);
  Task<Result<void>> replace_entry(const std::string& name, std::optional<std::string> old,
                                   std::optional<std::string> entry, CallContext context);
  Task<Result<FileSystem>> describe(const std::string& name, std::optional<std::string> entry, CallContext context);
  FileSystem unavailable(const std::string& name, Id128 id, ResourceLabels labels) const;
  Task<Status> change(Id128 id, Operation operation, CallContext context);

  FileClient& files_;
  Staged staged_;
};

// Errors: invalid_argument.
Result<void> check_file_system_name(std::string_view name);
// Those of a new file system.
std::vector<Export> default_exports();

// For a file system with files whose name was lost, or was removed while it was unavailable. Errors: the client's;
// already_exists, if another one has the name.
Task<Result<void>> restore_catalog_entry(client::Client& client, std::string name, Id128 id,
                                         client::CallContext context);

}  // namespace cairn::file
