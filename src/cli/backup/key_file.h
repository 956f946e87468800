// The file with the key of a remote's backups. It is durable before the cluster learns the key, so no backup can exist
// whose key the user never had.
#pragma once

#include <expected>
#include <string>

#include "cli/outcome.h"

namespace cairn::cli {

struct BackupKeyFile {
  std::string key;
  bool is_new = false;
};

std::expected<BackupKeyFile, Failure> read_or_create_key_file(const std::string& path);

}  // namespace cairn::cli
