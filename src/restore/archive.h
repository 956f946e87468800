// Archive: the records of one backup of the configuration, in memory. docs/internals/backup-configuration.md specifies
// their bytes, which later releases must read.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "backup/tree/tree.h"

namespace cairn::restore {

// The values are stored.
enum class Section : char {
  client_key = 'C',
  user_group = 'G',
  identity_provider = 'I',
  named_policy = 'P',
  key_server = 'V',
  address = 'a',
  bucket = 'b',
  cluster = 'c',
  encryption_key = 'e',
  file_system = 'f',
  rolled_back = 'g',
  schedule = 'h',
  replica = 'i',
  access_key = 'k',
  lost_bucket = 'l',
  smb = 'm',
  node = 'n',
  token = 'o',
  pool = 'p',
  remote = 'r',
  share_name = 's',
  target = 't',
  user = 'u',
  volume = 'v',
  webhook = 'w',
  offsite_copy = 'x',
  smb_account_name = 'y',
};

// By name.
using Records = std::map<std::string, std::string>;
using Archive = std::map<Section, Records>;

// Makes the tree equal the archive, and returns the size of the records.
Task<Result<uint64_t>> write_archive(const Archive& archive, backup::TreeWriter& tree);
Task<Result<Archive>> read_archive(backup::TreeReader& tree);

}  // namespace cairn::restore
