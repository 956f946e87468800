// Shows the files of a backup to people.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/files/file_backup.h"
#include "backup/files/lookup.h"
#include "base/printable.h"
#include "file/leader/keys.h"

namespace cairn::backup {
namespace files {
namespace {

ListedFile to_listed(std::string name, const SavedInode& inode) {
  const char* type = inode.is_regular()                      ? "file"
                     : inode.is_directory()                  ? "directory"
                     : inode.type == file::FileType::symlink ? "symlink"
                                                             : "special";
  return {std::move(name), type, inode.size, inode.mode, inode.uid, inode.gid, inode.mtime};
}

Task<Result<std::string>> find_name(TreeReader& tree, uint64_t directory, uint64_t inode) {
  const std::string wanted = encode_value(inode);
  for (EntryStream names(tree, {keys_of(kNames, directory)});;) {
    CO_TRY(const Entry* entry, co_await names.next());
    if (entry == nullptr) co_return Errc::not_found;
    if (entry->value != wanted) continue;
    CO_TRY(ParsedKey key, parse_key(entry->key));
    co_return std::move(key.name);
  }
}

Task<std::string> describe_inode(TreeReader& tree, uint64_t number) {
  constexpr size_t kMaxShownBytes = 4096;
  std::string path;
  while (number != file::kRootInode && path.size() < kMaxShownBytes) {
    const Result<SavedInode> inode = co_await load_inode(tree, number);
    if (!inode) break;
    const Result<std::string> name = co_await find_name(tree, inode->parent, number);
    if (!name) break;
    path.insert(0, "/" + printable(*name));
    number = inode->parent;
  }
  if (number != file::kRootInode) co_return fmt::format("(inode {}){}", file::Node{number}.visible_id(), path);
  co_return path.empty() ? "/" : path;
}

// The bound of a range may be shorter than a key.
uint64_t inode_of_bound(std::string bound) {
  bound.resize(1 + sizeof(uint64_t));
  return file::keys::number_at<8>(bound, 1);
}

// The first files that have keys of the section in the range. Empty: none.
Task<std::string> describe_section(TreeReader& tree, char section, KeyRange keys) {
  constexpr size_t kMaxShownFiles = 5;
  const KeyRange all{make_key(section, 0), make_key(section, UINT64_MAX)};
  keys = {std::max(keys.begin, all.begin), keys.end.empty() ? all.end : std::min(keys.end, all.end)};
  if (keys.begin >= keys.end) co_return "";
  EntryStream inodes(tree, {{make_key(kInodes, inode_of_bound(keys.begin)), make_key(kInodes, UINT64_MAX)}});
  std::string text;
  for (size_t shown = 0;;) {
    const Result<Entry*> entry = co_await inodes.next();
    if (!entry) co_return shown == 0 ? "files whose paths cannot be read" : text + " and possibly others";
    if (*entry == nullptr) co_return text;
    const uint64_t number = inode_of_bound((*entry)->key);
    if ((section == kData ? data_key(number, 0) : make_key(section, number)) >= keys.end) co_return text;
    const SavedInode inode = parse_inode((*entry)->value).value_or(SavedInode());
    if ((section == kData && (!inode.is_regular() || inode.size == 0)) || (section == kNames && inode.entries == 0) ||
        (section == kXattrs && !inode.has_xattrs))
      continue;
    if (shown == kMaxShownFiles) co_return text + " and others";
    if (shown++ > 0) text += ", ";
    text += co_await describe_inode(tree, number);
  }
}

}  // namespace
}  // namespace files

Task<Result<std::vector<ListedFile>>> list_directory(OpenBackup* backup, std::string path, std::string after,
                                                     size_t limit) {
  CO_TRY(files::require_file_system(backup->info));
  TreeReader& tree = *backup->tree;
  CO_TRY(const files::PathNames names, files::split_path(path));
  CO_TRY(const auto inodes, co_await files::resolve_path(tree, names));
  const uint64_t number = inodes.empty() ? file::kRootInode : inodes.back();
  CO_TRY(const files::SavedInode top, co_await files::load_inode(tree, number));
  std::vector<ListedFile> listed;
  // As with ls, the path of a file lists that file.
  if (!top.is_directory() && !names.empty() && names.back() > after && limit > 0)
    listed.push_back(files::to_listed(names.back(), top));
  KeyRange range = files::keys_of(files::kNames, number);
  range.begin.append(after, 0, file::kMaxNameBytes).push_back('\0');
  for (files::EntryStream entries(tree, {range}); listed.size() < limit;) {
    CO_TRY(const Entry* entry, co_await entries.next());
    if (entry == nullptr) break;
    CO_TRY(files::ParsedKey key, files::parse_key(entry->key));
    CO_TRY(const uint64_t child, files::decode_value<uint64_t>(entry->value));
    CO_TRY(const files::SavedInode inode, co_await files::load_inode(tree, child));
    listed.push_back(files::to_listed(std::move(key.name), inode));
  }
  co_return listed;
}

Task<std::string> describe_file_keys(OpenBackup* backup, KeyRange keys) {
  if (keys.begin.empty() && keys.end.empty()) co_return "all files";
  constexpr std::pair<char, const char*> kParts[] = {{files::kInodes, "attributes"},
                                                     {files::kData, "data"},
                                                     {files::kNames, "entries"},
                                                     {files::kXattrs, "extended attributes"}};
  std::string text;
  for (const auto& [section, part] : kParts) {
    const std::string paths = co_await files::describe_section(*backup->tree, section, keys);
    if (!paths.empty()) text += fmt::format("{}the {} of {}", text.empty() ? "" : "; ", part, paths);
  }
  co_return text.empty() ? "the backup's metadata" : text;
}

}  // namespace cairn::backup
