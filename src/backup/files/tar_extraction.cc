// Writes the files of a backup as a tar archive.
#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "backup/files/file_backup.h"
#include "backup/files/tar_header.h"
#include "backup/files/walk.h"

namespace cairn::backup {
namespace files {
namespace {

// A short block stands for a whole one that ends in zeroes.
Result<TarExtent> extent_of_block(const Entry& entry, uint64_t file_size) {
  TRY(const ParsedKey key, parse_key(entry.key));
  if (!entry.block || key.offset >= file_size || entry.block->plain_bytes > file_size - key.offset ||
      entry.data.size() > kBlockBytes)
    return malformed("block");
  return TarExtent{key.offset, std::min<uint64_t>(kBlockBytes, file_size - key.offset)};
}

Result<void> add_extents(std::vector<TarExtent>& extents, std::span<const Entry> blocks, uint64_t file_size) {
  for (const Entry& block : blocks) {
    TRY(const TarExtent extent, extent_of_block(block, file_size));
    if (extents.empty() || extents.back().offset + extents.back().length != extent.offset)
      extents.push_back({extent.offset});
    extents.back().length += extent.length;
  }
  return {};
}

class TarWriter {
 public:
  TarWriter(TreeReader& tree, Output& output, Progress& progress) : tree_(tree), output_(output), progress_(progress) {}

  Task<Result<void>> add(const WalkStep& step);
  Task<Result<void>> finish() {
    buffer_.append(2 * kTarBlockBytes, '\0');
    return output_.write(std::exchange(buffer_, {}));
  }

 private:
  struct LinkedFile {
    std::string path{};
    uint32_t unseen_names = 0;
  };

  // Empty: this is the file's first name.
  std::string earlier_path(const WalkStep& step);
  Task<Result<void>> add_large(const WalkStep& step);
  Task<Result<void>> add_blocks(std::span<const Entry> blocks, uint64_t file_size);

  TreeReader& tree_;
  Output& output_;
  Progress& progress_;
  std::string buffer_;
  std::map<uint64_t, LinkedFile> linked_;
};

std::string TarWriter::earlier_path(const WalkStep& step) {
  if (!step.inode.has_hard_links()) return "";
  const auto [found, is_first] = linked_.try_emplace(step.number, LinkedFile{step.path, step.inode.links});
  std::string path = is_first ? "" : found->second.path;
  if (--found->second.unseen_names == 0) linked_.erase(found);
  return path;
}

Task<Result<void>> TarWriter::add(const WalkStep& step) {
  ++progress_.files;
  const std::string linked_path = earlier_path(step);
  if (linked_path.empty() && step.is_large()) co_return co_await add_large(step);
  const auto blocks = linked_path.empty() ? std::span(step.blocks) : std::span<const Entry>();
  std::vector<TarExtent> extents;
  CO_TRY(add_extents(extents, blocks, step.inode.size));
  buffer_ += tar_header(step, extents, linked_path);
  co_return co_await add_blocks(blocks, step.inode.size);
}

// The header lists the holes, so the keys are scanned twice.
Task<Result<void>> TarWriter::add_large(const WalkStep& step) {
  std::vector<TarExtent> extents;
  for (const auto cursor = tree_.scan({keys_of(kData, step.number)});;) {
    CO_TRY(const auto blocks, co_await cursor->next());
    if (blocks.empty()) break;
    CO_TRY(add_extents(extents, blocks, step.inode.size));
  }
  buffer_ += tar_header(step, extents);
  for (const auto cursor = tree_.scan({.range = keys_of(kData, step.number), .with_data = true});;) {
    CO_TRY(const auto blocks, co_await cursor->next());
    CO_TRY(co_await add_blocks(blocks, step.inode.size));
    if (blocks.empty()) co_return Result<void>();
  }
}

Task<Result<void>> TarWriter::add_blocks(std::span<const Entry> blocks, uint64_t file_size) {
  constexpr size_t kOutputBytes = size_t{1} << 20;
  for (;; blocks = blocks.subspan(1)) {
    if (buffer_.size() >= kOutputBytes) CO_TRY(co_await output_.write(std::exchange(buffer_, {})));
    if (blocks.empty()) co_return Result<void>();
    const std::string& data = blocks.front().data;
    CO_TRY(const TarExtent extent, extent_of_block(blocks.front(), file_size));
    buffer_.append(data).append(extent.length - data.size() + tar_padding(extent.length), '\0');
    progress_.done_bytes += data.size();
  }
}

}  // namespace
}  // namespace files

Task<Result<void>> extract_tar(OpenBackup* backup, std::vector<std::string> paths, Output* output, Progress* progress) {
  CO_TRY(files::require_file_system(backup->info));
  files::DirectoryWalk walk(*backup->tree, files::DirectoryWalk::Paths::whole);
  CO_TRY(co_await walk.start(paths));
  progress->phase = "extracting files";
  progress->done_bytes = 0;
  progress->total_bytes = paths.empty() ? backup->info.data_bytes : 0;
  for (files::TarWriter writer(*backup->tree, *output, *progress);;) {
    CO_TRY(const auto steps, co_await walk.next());
    if (steps.empty()) co_return co_await writer.finish();
    for (const files::WalkStep& step : steps) {
      // Unpacking single files must not give the current directory the root's owner and mode.
      if (step.path.empty() && !paths.empty()) continue;
      if (!step.leaves && step.inode.type != file::FileType::socket) CO_TRY(co_await writer.add(step));
    }
  }
}

}  // namespace cairn::backup
