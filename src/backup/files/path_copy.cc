#include "backup/files/path_copy.h"

#include <utility>

#include "backup/files/walk.h"
#include "reactor/parallel.h"

namespace cairn::backup::files {
namespace {

class PathCopier {
 public:
  PathCopier(TreeReader& tree, const PathCopy& copy, FileAccess& access, RestoreCheckpoint& checkpoint)
      : tree_(tree), copy_(copy), access_(access), checkpoint_(checkpoint) {}

  Task<Result<void>> run();

 private:
  Task<Result<void>> take(const WalkStep& step);
  // Completes all steps before the current one.
  Task<Result<void>> drain();
  Task<Result<void>> leave(const WalkStep& step, file::Node directory);
  Task<Result<file::Reply>> create(const WalkStep& step, file::Node directory, std::string name);
  Task<Result<void>> copy_file(const WalkStep& step, file::Node directory);
  Task<Result<void>> copy_linked_file(const WalkStep& step, file::Node directory);
  Task<Result<void>> fill(const WalkStep& step, file::Node node);
  Task<Result<void>> fill_large(const WalkStep& step, file::Node node);

  TreeReader& tree_;
  const PathCopy& copy_;
  FileAccess& access_;
  RestoreCheckpoint& checkpoint_;
  uint64_t index_ = 0;  // of the current step
  std::vector<file::Node> directories_;
  std::vector<std::pair<const WalkStep*, file::Node>> queued_;  // small files and their directories
};

Task<Result<void>> PathCopier::run() {
  DirectoryWalk walk(tree_);
  CO_TRY(co_await walk.start(copy_.paths, checkpoint_.position.steps));
  for (;;) {
    CO_TRY(const auto steps, co_await walk.next());
    if (steps.empty()) co_return Result<void>();
    for (const WalkStep& step : steps) {
      CO_TRY(co_await take(step));
      ++index_;
    }
    CO_TRY(co_await drain());
    co_await access_.loop().yield();
  }
}

Task<Result<void>> PathCopier::take(const WalkStep& step) {
  if (index_ == 0) {
    directories_.push_back(copy_.top);
    co_return Result<void>();
  }
  const file::Node directory = directories_.back();
  if (step.leaves) {
    directories_.pop_back();
  } else if (step.inode.is_directory()) {
    CO_TRY(const file::Reply created, co_await create(step, directory, step.name()));
    directories_.push_back(created.node);
    co_return Result<void>();
  }
  if (index_ < checkpoint_.position.steps) co_return Result<void>();
  checkpoint_.count_file();
  checkpoint_.count_entry(0);
  if (!step.leaves && !step.is_large() && !step.inode.has_hard_links()) {
    queued_.emplace_back(&step, directory);
    co_return Result<void>();
  }
  CO_TRY(co_await drain());
  if (step.leaves) co_return co_await leave(step, directory);
  if (step.inode.has_hard_links()) co_return co_await copy_linked_file(step, directory);
  co_return co_await copy_file(step, directory);
}

Task<Result<void>> PathCopier::drain() {
  const auto step = [this](size_t i) { return copy_file(*queued_[i].first, queued_[i].second); };
  CO_TRY(co_await in_parallel(access_.loop(), queued_.size(), step, kParallelRequests));
  queued_.clear();
  if (index_ <= checkpoint_.position.steps) co_return Result<void>();
  checkpoint_.position.steps = index_;
  checkpoint_.position.offset = 0;
  co_return co_await checkpoint_.store_if_due();
}

// A directory gets its metadata after its entries, which would change its times and inherit its default ACL.
Task<Result<void>> PathCopier::leave(const WalkStep& step, file::Node directory) {
  if (directories_.empty()) CO_TRY(co_await access_.remove_tree(copy_.top, copy_.links_name));
  co_return co_await fill(step, directory);
}

Task<Result<file::Reply>> PathCopier::create(const WalkStep& step, file::Node directory, std::string name) {
  const SavedInode& inode = step.inode;
  return access_.find_or_create(directory, {.name = std::move(name),
                                            .type = inode.type,
                                            .initial = {.size = inode.size},
                                            .device_major = inode.device_major,
                                            .device_minor = inode.device_minor,
                                            .target = inode.target});
}

Task<Result<void>> PathCopier::copy_file(const WalkStep& step, file::Node directory) {
  CO_TRY(const file::Reply created, co_await create(step, directory, step.name()));
  co_return co_await fill(step, created.node);
}

// The temporary directory has the file under its old inode number. It gets other names only once it is complete.
Task<Result<void>> PathCopier::copy_linked_file(const WalkStep& step, file::Node directory) {
  CO_TRY(const auto existing, co_await access_.find(directory, step.name()));
  if (existing) co_return Result<void>();
  CO_TRY(const file::Reply links,
         co_await access_.find_or_create(copy_.top, {copy_.links_name, file::FileType::directory}));
  const std::string number = std::to_string(step.number);
  CO_TRY(const file::Reply created, co_await create(step, links.node, number));
  const uint32_t count = created.file.after.value_or(file::Attributes()).links;
  if (count == 1) CO_TRY(co_await fill(step, created.node));
  // One more link could exceed the limit.
  if (count == step.inode.links)
    co_return co_await access_.apply(links.node, file::op::Rename{number, directory, step.name()});
  co_return co_await access_.apply(directory, file::op::Link{created.node, step.name()});
}

Task<Result<void>> PathCopier::fill(const WalkStep& step, file::Node node) {
  if (step.is_large()) CO_TRY(co_await fill_large(step, node));
  CO_TRY(co_await access_.write_blocks(step.blocks, {.file = node}));
  for (const Entry& block : step.blocks) checkpoint_.count_entry(block.data.size());
  for (const auto& [name, value] : step.xattrs) CO_TRY(co_await access_.apply(node, file::op::SetXattr{name, value}));
  const SavedInode& inode = step.inode;
  const file::AttributeChanges changes{
      .mode = inode.mode, .uid = inode.uid, .gid = inode.gid, .atime = inode.atime, .mtime = inode.mtime};
  co_return co_await access_.apply(node, file::op::SetAttributes{changes});
}

Task<Result<void>> PathCopier::fill_large(const WalkStep& step, file::Node node) {
  ASSERT(checkpoint_.position.steps == index_);
  const KeyRange rest{data_key(step.number, checkpoint_.position.offset), keys_of(kData, step.number).end};
  for (const auto cursor = tree_.scan({.range = rest, .with_data = true});;) {
    CO_TRY(const auto blocks, co_await cursor->next());
    if (blocks.empty()) co_return Result<void>();
    CO_TRY(co_await access_.write_blocks(blocks, {.file = node}));
    for (const Entry& block : blocks) checkpoint_.count_entry(block.data.size());
    CO_TRY(const ParsedKey last, parse_key(blocks.back().key));
    checkpoint_.position.offset = last.offset + kBlockBytes;
    CO_TRY(co_await checkpoint_.store_if_due());
  }
}

}  // namespace

Task<Result<void>> copy_paths(TreeReader& tree, PathCopy copy, FileAccess& access, RestoreCheckpoint& checkpoint) {
  PathCopier copier(tree, copy, access, checkpoint);
  co_return co_await copier.run();
}

}  // namespace cairn::backup::files
