// BackupContent: what a volume, a file system or a backup holds, in one form that can be compared.
#pragma once

#include <map>
#include <string>

#include "backup/repository/repository.h"
#include "block/volume.h"
#include "file/client/file_client.h"

namespace cairn::scenarios {

// Attributes, and the checksum of each page that is not all zeroes. The keys name them for people.
using BackupContent = std::map<std::string, std::string>;

// Clients write and read only this much at the start of each chunk. Backups are read in full.
inline constexpr uint32_t kBackupBytesOfChunk = 2 * backup::kBlockBytes;

// These two read as a client does, without the code of backups.
Task<Result<BackupContent>> content_of_volume(std::shared_ptr<block::Volume> volume, client::CallContext context);
// An empty `snapshot` is the live file system.
Task<Result<BackupContent>> content_of_files(file::FileClient* files, Id128 file_system, std::string snapshot,
                                             client::CallContext context);
// For a configuration, it has the data of each key.
Task<Result<BackupContent>> content_of_backup(backup::Repository* repository, std::string id);

// Empty: they are equal.
std::string first_difference(const BackupContent& found, const BackupContent& expected);

}  // namespace cairn::scenarios
