// The entries of a file system's backup. This is a stored format: docs/internals/backup-files.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>

#include "backup/tree/tree.h"
#include "file/codec.h"
#include "file/types.h"

namespace cairn::backup::files {

// The first byte of a key. Inodes come first, so that a restore needs only one pass.
inline constexpr char kInodes = 'a';
inline constexpr char kData = 'd';
inline constexpr char kNames = 'n';
inline constexpr char kXattrs = 'x';

inline constexpr uint8_t kValueVersion = 1;
// A longer value is stored as the entry's block.
inline constexpr size_t kMaxInlineXattrBytes = 1024;
static_assert(file::kMaxXattrBytes <= kBlockBytes);

struct SavedInode {
  file::FileType type = file::FileType::none;
  uint32_t mode = 0;
  uint32_t links = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t device_major = 0;
  uint32_t device_minor = 0;
  uint64_t size = 0;
  int64_t atime = 0;
  int64_t mtime = 0;
  int64_t ctime = 0;
  uint64_t parent = 0;  // only a hint, except for a directory
  uint64_t entries = 0;
  bool has_xattrs = false;
  std::string target{};

  auto fields(this auto& self) {
    return std::tie(self.type, self.mode, self.links, self.uid, self.gid, self.device_major, self.device_minor,
                    self.size, self.atime, self.mtime, self.ctime, self.parent, self.entries, self.has_xattrs,
                    self.target);
  }
  bool is_directory() const { return type == file::FileType::directory; }
  bool is_regular() const { return type == file::FileType::regular; }
  bool has_hard_links() const { return !is_directory() && links > 1; }
};

// BackupInfo::attributes.
struct SavedSettings {
  std::string pool{};
  uint64_t quota_bytes = 0;
  uint64_t quota_files = 0;

  auto fields(this auto& self) { return std::tie(self.pool, self.quota_bytes, self.quota_files); }
};

struct ParsedKey {
  char section = 0;
  uint64_t inode = 0;
  uint64_t offset = 0;  // of a block, in bytes
  std::string name{};   // of a directory entry or an extended attribute
};

std::string make_key(char section, uint64_t inode, std::string_view name = {});
std::string data_key(uint64_t inode, uint64_t offset);
// All keys of the inode in that section.
KeyRange keys_of(char section, uint64_t inode);

// Errors: corrupt; unsupported, for a later version.
Result<ParsedKey> parse_key(std::string_view key);
Result<SavedInode> parse_inode(std::string_view value);
Error malformed(std::string_view what);

template <typename T>
std::string encode_value(const T& value) {
  return file::encode(kValueVersion, value);
}

template <typename T>
Result<T> decode_value(std::string_view bytes) {
  uint8_t version = 0;
  T value{};
  if (file::decode(bytes, version, value) && version == kValueVersion) return value;
  if (version > kValueVersion) return Error(Errc::unsupported, "the backup is from a later release; upgrade Cairn");
  return malformed("value");
}

}  // namespace cairn::backup::files
