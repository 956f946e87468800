// StoreFiles verifies the files of a RocksDB database with RocksDB's own checksums. The database may be open or not.
// It writes nothing but the repairs that a read of DeviceFiles makes. All calls block.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "base/status.h"
#include "kv/device_files.h"

namespace cairn::kv {

class StoreFiles {
 public:
  // The database is in `files`, or if that is null, in `directory`.
  StoreFiles(DeviceFiles* files, std::string directory) : files_(files), directory_(std::move(directory)) {}

  DeviceFiles* on_device() const { return files_; }
  // By name. Of a directory, only the tables.
  std::map<std::string, uint64_t> sizes() const;
  // CURRENT and the manifest that it names. Errors: not_found (there is no CURRENT), corrupt, io_error.
  Result<void> verify_manifest() const;
  // Of a complete table. Errors: not_found, corrupt (also if the disk fails a read), io_error.
  Result<void> verify_table(const std::string& name) const;

 private:
  Result<std::string> read(const std::string& name) const;

  DeviceFiles* files_;
  std::string directory_;
};

}  // namespace cairn::kv
