// FakeBucket: the contents of a FakeServer's bucket, with S3's rules of versioning and object lock. Tests may read and
// change all of it. Keys include the remote's prefix.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "remote/s3_client.h"

namespace cairn::remote {

struct FakeVersion {
  std::string id{};  // "null" without versioning
  bool is_delete_marker = false;
  std::string body{};
  std::string etag{};
  int64_t modified_unix_s = 0;
  Headers headers{};  // of the request that made it
  Tags tags{};
  std::optional<Retention> retention{};
  bool legal_hold = false;
  uint64_t sequence = 0;        // orders the bucket's versions
  int64_t received_unix_s = 0;  // see ListEntry
  bool archived = false;        // a GET is denied
};

struct FakeUpload {
  std::string key{};
  PutOptions options{};
  std::map<uint32_t, std::string> parts{};
};

struct FakeBucket {
  Versioning versioning = Versioning::off;
  LockConfiguration lock{};
  uint64_t capacity_bytes = UINT64_MAX;
  uint64_t min_part_bytes = S3Client::kMinPartBytes;
  bool honors_conditions = true;  // of writes; false: they are ignored
  bool denies_get_versioning = false;
  bool denies_get_legal_hold = false;
  bool denies_delete_version = false;
  bool objects_hide_folders = false;  // as in MinIO: an object "a" empties the listing of "a/"

  std::map<std::string, std::vector<FakeVersion>> objects{};  // oldest version first; never empty
  std::map<std::string, FakeUpload> uploads{};                // by id
  uint64_t last_sequence = 0;

  // Enables versioning too.
  void enable_lock(uint32_t default_days = 0, LockMode mode = LockMode::compliance);
  // Null if there is none, or it is a delete marker.
  FakeVersion* find(const std::string& key, const std::string& version_id = {});
  // The keys whose current version is an object.
  std::vector<std::string> keys(const std::string& prefix = {}) const;
  // Of all versions and parts.
  uint64_t used_bytes() const;
  // Flips a bit of the current version, at `offset` modulo its size.
  void corrupt(const std::string& key, uint64_t offset);
  // Drops all versions, locked or not.
  void lose(const std::string& key) { objects.erase(key); }

  // The effects of requests.
  Result<WriteResult> put(const std::string& key, std::string body, PutOptions options, int64_t now_unix_s);
  Result<WriteResult> remove(const std::string& key, const DeleteOptions& options, int64_t now_unix_s);
  ListPage list(const ListOptions& options, bool versions) const;
  Result<std::string> upload_part(const std::string& upload_id, uint32_t number, std::string body);
  Result<WriteResult> complete_upload(const std::string& upload_id, const std::vector<std::string>& etags,
                                      Headers headers, int64_t now_unix_s);
};

}  // namespace cairn::remote
