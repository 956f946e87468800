#include "backup/files/lookup.h"

#include <fmt/format.h>

#include <ranges>

#include "base/printable.h"

namespace cairn::backup::files {

Task<Result<Entry*>> EntryStream::next() {
  if (used_ == page_.size()) {
    CO_TRY(page_, co_await cursor_->next());
    used_ = 0;
  }
  co_return page_.empty() ? nullptr : &page_[used_++];
}

Result<void> require_file_system(const BackupInfo& info) {
  if (info.source.kind == SourceKind::file_system) return {};
  return Error(Errc::invalid_argument, fmt::format("backup {} is not of a file system, so it has no files", info.id));
}

Result<PathNames> split_path(std::string_view path) {
  PathNames names;
  for (const auto part : std::views::split(path, '/')) {
    std::string name(part.begin(), part.end());
    if (name == ".." || name.size() > file::kMaxNameBytes || name.contains('\0')) {
      return Error(Errc::invalid_argument, fmt::format("invalid path '{}': give it from the file system's root, "
                                                       "without '..', and with names of at most {} bytes",
                                                       printable(path), file::kMaxNameBytes));
    }
    if (!name.empty() && name != ".") names.push_back(std::move(name));
  }
  return names;
}

Task<Result<SavedInode>> load_inode(TreeReader& tree, uint64_t number) {
  CO_TRY(const auto entry, co_await tree.find(make_key(kInodes, number)));
  if (!entry) co_return malformed("directory");
  co_return parse_inode(entry->value);
}

Task<Result<std::vector<uint64_t>>> resolve_path(TreeReader& tree, PathNames names) {
  std::vector<uint64_t> inodes;
  std::string path;
  for (const std::string& name : names) {
    path.append("/").append(name);
    CO_TRY(const auto entry,
           co_await tree.find(make_key(kNames, inodes.empty() ? file::kRootInode : inodes.back(), name)));
    if (!entry) {
      co_return Error(Errc::not_found,
                      fmt::format("the backup has no '{}'; 'cairn backup files' lists its files", printable(path)));
    }
    CO_TRY(inodes.emplace_back(), decode_value<uint64_t>(entry->value));
  }
  co_return inodes;
}

}  // namespace cairn::backup::files
