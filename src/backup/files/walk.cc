#include "backup/files/walk.h"

#include <utility>

#include "file/acl.h"

namespace cairn::backup::files {

Task<Result<void>> DirectoryWalk::start(std::vector<std::string> paths, uint64_t skipped) {
  skipped_ = skipped;
  if (paths.empty()) chosen_.insert(file::kRootInode);
  for (const std::string& path : paths) {
    CO_TRY(const PathNames names, split_path(path));
    CO_TRY(const auto inodes, co_await resolve_path(tree_, names));
    uint64_t last = file::kRootInode;
    for (size_t i = 0; i < names.size(); ++i) parents_[std::exchange(last, inodes[i])].emplace(names[i], inodes[i]);
    chosen_.insert(last);
  }
  co_return Result<void>();
}

Task<Result<WalkStep>> DirectoryWalk::visit(std::string name, uint64_t number) {
  WalkStep step{.path = prefix_ + name, .number = number};
  CO_TRY(step.inode, co_await load_inode(tree_, number));
  const bool is_root = stack_.empty();
  if (is_root && !step.inode.is_directory()) co_return malformed("root");
  if (!step.inode.is_directory()) co_return step;
  // With one parent for each directory, there is no cycle.
  if (!is_root && (number == file::kRootInode || step.inode.parent != stack_.back().directory.number))
    co_return malformed("directory");
  const bool is_chosen = chosen_.contains(number) || (!is_root && stack_.back().entries);
  if (paths_ == Paths::whole && !is_root) prefix_.append(name).append("/");
  stack_.push_back({{.path = std::move(name), .number = number, .inode = step.inode}});
  if (is_chosen) stack_.back().entries.emplace(tree_, TreeReader::Scan{keys_of(kNames, number)});
  co_return step;
}

// Inodes and data are stored by inode number. In name order, a directory that outgrows the node cache would cost
// requests to the remote for each file.
Task<Result<void>> DirectoryWalk::fill_window(Level& level) {
  constexpr size_t kWindowEntries = 65536;
  constexpr size_t kEntriesInNameOrder = 256;  // keeps small directories sorted in an archive
  while (level.entries && level.window.size() < kWindowEntries) {
    CO_TRY(const Entry* entry, co_await level.entries->next());
    if (entry == nullptr) break;
    CO_TRY(ParsedKey key, parse_key(entry->key));
    CO_TRY(const uint64_t number, decode_value<uint64_t>(entry->value));
    const uint64_t rank = level.window.size() < kEntriesInNameOrder ? 0 : number;
    level.window.emplace(rank, std::pair(std::move(key.name), number));
  }
  co_return Result<void>();
}

Task<Result<WalkStep>> DirectoryWalk::advance() {
  if (stack_.empty()) co_return co_await visit("", file::kRootInode);
  Level& level = stack_.back();
  if (level.entries) {
    if (level.window.empty()) CO_TRY(co_await fill_window(level));
    if (!level.window.empty()) {
      const auto entry = level.window.extract(level.window.begin());
      co_return co_await visit(entry.mapped().first, entry.mapped().second);
    }
  } else if (auto& entries = parents_[level.directory.number]; !entries.empty()) {
    const auto entry = entries.extract(entries.begin());
    co_return co_await visit(entry.key(), entry.mapped());
  }
  WalkStep step = std::move(level.directory);
  step.leaves = true;
  stack_.pop_back();
  if (!prefix_.empty()) prefix_.resize(prefix_.size() - step.path.size() - 1);
  step.path.insert(0, prefix_);
  co_return step;
}

Task<Result<size_t>> DirectoryWalk::load_content(WalkStep& step) {
  size_t bytes = 0;
  for (EntryStream xattrs(tree_, {.range = keys_of(kXattrs, step.number), .with_data = true}); step.inode.has_xattrs;) {
    CO_TRY(Entry * entry, co_await xattrs.next());
    if (entry == nullptr) break;
    CO_TRY(const ParsedKey key, parse_key(entry->key));
    std::string& value = step.xattrs[key.name];
    value = std::move(entry->block ? entry->data : entry->value);
    bytes += key.name.size() + value.size();
    if (!file::is_acl_name(key.name)) continue;
    std::optional<file::Acl> acl = file::Acl::parse(value);
    if (!acl) co_return malformed("ACL");
    if (key.name == file::kAccessAcl) acl->set_mode(step.inode.mode);  // chmod does not rewrite the stored ACL.
    value = acl->bytes();
  }
  if (!step.inode.is_regular() || step.is_large()) co_return bytes;
  for (uint64_t offset = 0; offset < step.inode.size; offset += kBlockBytes) {
    CO_TRY(auto entry, co_await tree_.find(data_key(step.number, offset)));
    if (!entry) continue;
    if (!entry->block) co_return malformed("block");
    bytes += entry->block->plain_bytes;
    step.blocks.push_back(*std::move(entry));
  }
  co_return bytes;
}

Task<Result<std::vector<WalkStep>>> DirectoryWalk::next() {
  constexpr size_t kMaxSteps = 256;
  constexpr size_t kTargetBytes = size_t{4} << 20;
  std::vector<WalkStep> steps;
  std::vector<BlockRef> blocks;
  for (size_t bytes = 0; (steps_ == 0 || !stack_.empty()) && steps.size() < kMaxSteps && bytes < kTargetBytes;) {
    CO_TRY(steps.emplace_back(), co_await advance());
    bytes += steps.back().path.size();
    if (steps_++ < skipped_) continue;
    CO_TRY(const size_t added, co_await load_content(steps.back()));
    bytes += added;
    for (const Entry& entry : steps.back().blocks) blocks.push_back(*entry.block);
  }
  if (blocks.empty()) co_return steps;
  CO_TRY(std::vector<std::string> data, co_await tree_.read(std::move(blocks)));
  size_t used = 0;
  for (WalkStep& step : steps) {
    for (Entry& entry : step.blocks) entry.data = std::move(data[used++]);
  }
  co_return steps;
}

}  // namespace cairn::backup::files
