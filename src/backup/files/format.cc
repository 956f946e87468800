#include "backup/files/format.h"

#include <fmt/format.h>

#include "file/leader/keys.h"

namespace cairn::backup::files {
namespace {

constexpr size_t kKeyPrefixBytes = 9;

bool is_valid_name(const ParsedKey& key) {
  const std::string& name = key.name;
  if (name.empty() || name.size() > file::kMaxNameBytes || name.contains('\0')) return false;
  return key.section == kXattrs || (name != "." && name != ".." && !name.contains('/'));
}

}  // namespace

std::string make_key(char section, uint64_t inode, std::string_view name) {
  return file::keys::numbered(section, inode).append(name);
}

std::string data_key(uint64_t inode, uint64_t offset) {
  return file::keys::with_number<8>(make_key(kData, inode), offset / kBlockBytes);
}

KeyRange keys_of(char section, uint64_t inode) { return {make_key(section, inode), make_key(section, inode + 1)}; }

Error malformed(std::string_view what) {
  return {Errc::corrupt, fmt::format("the backup has a malformed {}; use another backup", what)};
}

Result<ParsedKey> parse_key(std::string_view key) {
  if (key.size() < kKeyPrefixBytes) return malformed("key");
  ParsedKey parsed{.section = key.front(), .inode = file::keys::number_at<8>(key, 1)};
  const std::string_view rest = key.substr(kKeyPrefixBytes);
  if (parsed.section == kInodes && rest.empty()) return parsed;
  if (parsed.section == kData && rest.size() == sizeof(uint64_t)) {
    const uint64_t index = file::keys::number_at<8>(rest, 0);
    if (index > file::kMaxFileBytes / kBlockBytes) return malformed("offset");
    parsed.offset = index * kBlockBytes;
    return parsed;
  }
  if (parsed.section != kNames && parsed.section != kXattrs) return malformed("key");
  parsed.name = rest;
  if (!is_valid_name(parsed)) return malformed("name");
  return parsed;
}

Result<SavedInode> parse_inode(std::string_view value) {
  TRY(SavedInode inode, decode_value<SavedInode>(value));
  const bool has_valid_target = inode.target.empty() != (inode.type == file::FileType::symlink) &&
                                inode.target.size() <= file::kMaxSymlinkBytes && !inode.target.contains('\0');
  if (inode.type == file::FileType::none || inode.mode > 07777 || inode.links == 0 ||
      inode.size > file::kMaxFileBytes || !has_valid_target)
    return malformed("inode");
  return inode;
}

}  // namespace cairn::backup::files
