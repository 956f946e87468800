// LeaseTable records a change of a file's data under its inode number, and a change of only its metadata under a
// separate key, because that outdates no buffered data.
#pragma once

#include <cstdint>

namespace cairn::file {

constexpr uint64_t metadata_key_of(uint64_t inode) { return ~inode; }
constexpr bool is_metadata_key(uint64_t key) { return key > INT64_MAX; }
constexpr uint64_t inode_of_change_key(uint64_t key) { return is_metadata_key(key) ? ~key : key; }
constexpr uint64_t kMetadataOfAllFiles = metadata_key_of(0);

}  // namespace cairn::file
