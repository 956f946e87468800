// Repository: the backups in one remote bucket. Reading needs only the bucket and the key, and writes nothing.
//
// An instance serves one job or request, and outlives the readers and chains that it returns.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "backup/environment.h"
#include "backup/repository/chain.h"
#include "backup/state_cell.h"
#include "backup/tree/tree.h"
#include "backup/types.h"

namespace cairn::remote {
class S3Client;
}

namespace cairn::backup {

struct OpenBackup {
  BackupInfo info{};
  std::unique_ptr<TreeReader> tree{};
  std::string root{};  // of the tree, for reopen_backup()
};

struct BackupListing {
  std::vector<BackupInfo> backups{};      // oldest first
  std::vector<std::string> unreadable{};  // a message for each corrupt manifest
  // Ascending sequences, of the whole chain. If a listed backup has a tombstone, that tombstone is corrupt.
  std::vector<uint64_t> tombstones{};
  bool has_corrupt = false;  // `unreadable` names a corrupt manifest or tombstone
  bool has_missing = false;  // it names only manifests that the cluster knows and the remote lacks
};

struct Damage {
  std::string cause{};  // names the object
  KeyRange keys{};      // that cannot be restored; none (begin == end) if only the pack table is damaged
};

struct Verification {
  uint64_t damaged = 0;          // blocks and nodes
  std::vector<Damage> damage{};  // the first 100 ranges
  std::string next_key{};        // at which the next share begins; empty: the end was reached
};

class Repository {
 public:
  using DamageHandler = std::function<void(const std::string& backup, const Error& cause)>;

  struct Options {
    std::string key{};    // the text of the key file
    bool create = false;  // initialize a bucket that has no repository
    // Not 0: a read-only view of a versioned bucket, which ignores the versions and delete markers after this time.
    int64_t as_of_unix_ns = 0;
    CancelToken cancel{};          // ends all calls
    Progress* progress = nullptr;  // outlives the repository
    // Called when a read finds a corrupt manifest, or a damaged or refused pack, even if the caller then goes on.
    // check_packs_of() only returns what it finds in packs.
    DamageHandler on_damage{};
    // Called before open() fails because the bucket has another key's backups, which its code does not tell.
    std::function<void()> on_wrong_key{};
  };

  // Errors: not_found, if the bucket has no repository; permission_denied, for a wrong key; invalid_argument, for a
  // malformed one; unsupported, for a later format; the remote's.
  static Task<Result<std::unique_ptr<Repository>>> open(Environment environment,
                                                        std::shared_ptr<remote::S3Client> client, Options options);
  virtual ~Repository() = default;

  // Of all clusters, in ascending order.
  virtual Task<Result<std::vector<std::string>>> list_chains() = 0;
  // Reads only the `newest` manifests; 0: all.
  virtual Task<Result<BackupListing>> list(std::string chain, size_t newest) = 0;
  // As list(), but an object that the server refuses, such as an archived one, counts as unreadable.
  virtual Task<Result<BackupListing>> list_readable(std::string chain, size_t newest) = 0;
  // Errors: invalid_argument, not_found, corrupt.
  virtual Task<Result<OpenBackup>> open_backup(std::string id) = 0;
  // Needs no manifest, so it reads a removed backup until its packs are deleted. Of its info, only the id is set.
  virtual Result<OpenBackup> reopen_backup(std::string id, std::string root) = 0;
  // Reads and authenticates every node and block, and continues after damage. Updates the progress.
  virtual Task<Result<Verification>> verify(std::string id) = 0;
  // The same for about one of `shares` equal parts of the content, from `first_key` on.
  virtual Task<Result<Verification>> verify_share(std::string id, std::string first_key, uint64_t shares) = 0;
  // Reads only the pack table and a listing. Errors: corrupt, if a pack is missing; not_found; the remote's.
  virtual Task<Result<void>> check_packs_of(std::string backup) = 0;
  // Writes the descriptor again: unlike a new object, that is harmless, and within the narrowest policy for backups.
  virtual Task<Result<void>> check_write() = 0;

  // `state` belongs to one source and this remote, outlives the chain, and has one user at a time. A new chain begins
  // if it is empty, is from another repository, or has another `owner`. Completes an interrupted commit or removal.
  virtual Task<Result<std::unique_ptr<Chain>>> open_chain(StateCell* state, ChainOwner owner) = 0;
  // Deletes a whole chain that this cluster does not own, manifests first. Only on an administrator's request.
  virtual Task<Result<void>> delete_chain(std::string chain) = 0;
};

}  // namespace cairn::backup
