// FileRights: a key may read all chunks of its file systems, and write those that their leaders have admitted a write
// to (file/chunk_grants.h).
#pragma once

#include <map>

#include "client_keys/chunk_access.h"
#include "client_keys/key_store.h"
#include "file/client/file_client.h"

namespace cairn::client_keys {

bool has_file_system(const KeyRecord& key, Id128 id);
// Only what a mount needs: no snapshots, quotas or exports.
bool allows_file_request(const KeyRecord& key, const file::Request& request);

class FileRights {
 public:
  explicit FileRights(file::FileClient& files) : files_(files) {}

  Task<Result<bool>> allows(const KeyRecord& key, Id128 chunk, ChunkAccess access, client::CallContext context);
  void expire();

 private:
  Task<Result<bool>> ask_leader(Id128 file_system, Id128 chunk, ChunkAccess access, client::CallContext context);

  file::FileClient& files_;
  std::map<Id128, Id128> owners_;  // file systems, by family
  std::map<Id128, Time> writable_until_;
};

}  // namespace cairn::client_keys
