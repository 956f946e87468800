// Bucket: the remote as the repository uses it, with versions and object lock.
//
// Cairn never changes an object, and deletes versions by their ids. So a delete marker or a version with other content
// is someone else's, and readers look behind it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/repository/crypto.h"
#include "backup/repository/repository.h"
#include "remote/s3_client.h"

namespace cairn::backup::repo {

struct StoredObject {
  std::string name{};
  std::vector<remote::ListEntry> versions{};  // newest first, with delete markers

  // The oldest version that is not a delete marker, or null.
  const remote::ListEntry* original() const;
};

class Bucket {
 public:
  Bucket(const Environment& environment, std::shared_ptr<remote::S3Client> client, const MasterKey& key,
         const Repository::Options& options);

  const Environment& environment() const { return environment_; }
  const MasterKey& key() const { return key_; }
  CancelToken cancel() const { return cancel_; }
  Result<void> check_writable() const;
  void report_damage(const std::string& backup, const Error& cause) const {
    if (on_damage_) on_damage_(backup, cause);
  }

  // Must be the first request.
  Task<Result<void>> connect();
  // Reads the server's clock and lock configuration, on which retention and remove() depend.
  Task<Result<void>> refresh();
  int64_t server_unix_s() const;
  // The bucket's default retention. 0: none.
  int64_t lock_period_s() const;
  // Half a period more than a backup needs, so that most backups need not extend it.
  std::optional<remote::Retention> pack_retention() const;

  Task<Result<void>> put(std::string name, remote::Body body, remote::PutOptions options, CancelToken cancel);
  // Errors: condition_failed. A server without conditional writes replaces the object instead.
  Task<Result<void>> put_if_absent(std::string name, std::string body, remote::PutOptions options);
  Task<Result<remote::ListPage>> list_page(remote::ListOptions options);
  // For a prefix that looks empty: MinIO lists nothing below the key of an object. Errors: corrupt.
  Task<Result<void>> check_not_hidden(std::string prefix);
  // Without versions if there is no such object.
  Task<Result<StoredObject>> find(std::string name);
  // Deletes all versions. False: one is still locked.
  Task<Result<bool>> remove(const StoredObject& object);
  // Makes the version's retention last until at least `needed_unix_s`, and returns its mode.
  Task<Result<remote::LockMode>> retain(const remote::ListEntry& version, int64_t needed_unix_s);
  Task<Result<std::optional<remote::Retention>>> retention_of(const remote::ListEntry& version);

 private:
  friend class VersionReader;
  Task<Result<remote::GetResult>> get(std::string name, remote::GetOptions options);

  Environment environment_;
  std::shared_ptr<remote::S3Client> client_;
  MasterKey key_;
  int64_t as_of_unix_ns_;
  CancelToken cancel_;
  Progress* progress_;
  Repository::DamageHandler on_damage_;
  bool versioned_ = false;
  bool versioning_denied_ = false;
  remote::LockConfiguration lock_;
  int64_t refreshed_unix_s_ = 0;
  Time refreshed_at_;
};

// The objects under a prefix, in ascending order. Those that it has returned may be deleted meanwhile.
class ObjectLister {
 public:
  ObjectLister(Bucket& bucket, std::string prefix) : bucket_(bucket), options_{.prefix = std::move(prefix)} {}
  Task<Result<std::optional<StoredObject>>> next();
  // Empty: the end.
  Task<Result<std::vector<StoredObject>>> next_batch(size_t limit);

 private:
  Bucket& bucket_;
  remote::ListOptions options_;
  std::deque<StoredObject> listed_;
  bool ended_ = false;
};

// One range of each version of an object, newest first. The caller stops at the first that is authentic.
class VersionReader {
 public:
  // A `length` of 0 reads all of a small object.
  VersionReader(Bucket& bucket, std::string name, uint64_t offset = 0, uint64_t length = 0);
  // A version that is too short or too large yields fewer bytes, or an empty string.
  Task<Result<std::optional<std::string>>> next();
  bool found() const { return found_; }

 private:
  Task<Result<bool>> ends_before_range();

  Bucket& bucket_;
  std::string name_;
  remote::GetOptions options_;
  std::deque<std::string> version_ids_;
  bool listed_ = false;
  bool found_ = false;
  Result<void> refusal_;  // returned if no other version satisfies the caller
};

}  // namespace cairn::backup::repo
