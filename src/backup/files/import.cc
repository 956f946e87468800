#include "backup/files/import.h"

#include <algorithm>
#include <cstdlib>
#include <span>
#include <utility>
#include <vector>

#include "reactor/parallel.h"

namespace cairn::backup::files {
namespace {

Result<file::Operation> import_operation(const ParsedKey& key, const Entry& entry) {
  if (key.section == kXattrs) {
    if (entry.removed) return file::op::ImportXattr{key.name};
    return file::op::ImportXattr{key.name, entry.block ? entry.data : entry.value};
  }
  if (key.section == kNames) {
    TRY(const uint64_t inode, decode_value<uint64_t>(entry.value));
    return file::op::ImportName{key.name, entry.removed ? 0 : inode};
  }
  if (entry.removed) return file::op::ImportInode();
  TRY(SavedInode from, parse_inode(entry.value));
  const file::Attributes attributes{.type = from.type,
                                    .mode = from.mode,
                                    .links = from.links,
                                    .uid = from.uid,
                                    .gid = from.gid,
                                    .device_major = from.device_major,
                                    .device_minor = from.device_minor,
                                    .size = from.size,
                                    .atime = from.atime,
                                    .mtime = from.mtime,
                                    .ctime = from.ctime};
  return file::op::ImportInode{attributes, from.parent, from.entries, std::move(from.target)};
}

Task<Result<void>> import_record(const Entry& entry, ImportTarget& access) {
  CO_TRY(const ParsedKey key, parse_key(entry.key));
  CO_TRY(file::Operation operation, import_operation(key, entry));
  co_return co_await access.apply({key.inode}, std::move(operation));
}

// The entries of one section are independent of each other.
Task<Result<void>> import_section(std::span<const Entry> part, ImportTarget& access, bool overwrites) {
  if (part.front().key[0] == kData) co_return co_await access.write_blocks(part, {.overwrites = overwrites});
  const auto step = [&](size_t i) { return import_record(part[i], access); };
  co_return co_await in_parallel(access.loop(), part.size(), step, kParallelRequests);
}

// Imports what a capture without a base writes.
class ImportingWriter final : public TreeWriter {
 public:
  explicit ImportingWriter(ImportTarget& access) : access_(access) {}

  TreeReader& base() override { std::abort(); }
  Task<Result<void>> put(std::string key, std::string value, std::string data) override {
    if (!batch_.empty() && (batch_.size() == kParallelRequests || batch_.front().key[0] != key[0]))
      CO_TRY(co_await flush());
    batch_.push_back({.key = std::move(key), .value = std::move(value), .data = std::move(data)});
    if (!batch_.back().data.empty()) batch_.back().block = BlockRef();
    co_return Result<void>();
  }
  Task<Result<void>> erase(KeyRange /*range*/) override { co_return Result<void>(); }
  bool checkpoint_due() const override { return false; }
  Task<Result<void>> checkpoint(std::string /*position*/) override { return flush(); }

  Task<Result<void>> flush() {
    if (!batch_.empty()) CO_TRY(co_await import_section(batch_, access_, false));
    batch_.clear();
    co_return Result<void>();
  }

 private:
  ImportTarget& access_;
  std::vector<Entry> batch_;
};

Task<Result<void>> import_page(std::span<const Entry> page, ImportTarget& access, RestoreCheckpoint& checkpoint) {
  while (!page.empty()) {
    const char section = page.front().key[0];
    const std::span part(page.begin(),
                         std::ranges::find_if(page, [&](const Entry& entry) { return entry.key[0] != section; }));
    CO_TRY(co_await import_section(part, access, !checkpoint.position.since.empty()));
    for (const Entry& entry : part) {
      checkpoint.count_entry(entry.data.size());
      if (section == kInodes) checkpoint.count_file();
    }
    checkpoint.position.key = part.back().key + '\0';
    CO_TRY(co_await checkpoint.store_if_due());
    page = page.subspan(part.size());
  }
  co_return Result<void>();
}

Task<Result<void>> fetch_page(TreeCursor& cursor, std::vector<Entry>& page) {
  CO_TRY(page, co_await cursor.next());
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> import_tree(TreeReader& tree, TreeReader* since, ImportTarget& access,
                               RestoreCheckpoint& checkpoint) {
  const auto cursor = tree.scan({.range = {.begin = checkpoint.position.key}, .with_data = true, .since = since});
  CO_TRY(std::vector<Entry> page, co_await cursor->next());
  while (!page.empty()) {
    std::vector<Entry> next;
    const auto write_and_fetch = [&](size_t i) {
      return i == 0 ? import_page(page, access, checkpoint) : fetch_page(*cursor, next);
    };
    CO_TRY(co_await in_parallel(access.loop(), 2, write_and_fetch, 2));
    page = std::move(next);
  }
  co_return Result<void>();
}

Task<Result<void>> import_snapshot(CaptureSource source, ImportTarget& access, Progress* progress) {
  ImportingWriter writer(access);
  const Upload upload{.tree = &writer};
  CO_TRY(co_await capture_snapshot(access.loop(), std::move(source), upload, progress));
  co_return co_await writer.flush();
}

}  // namespace cairn::backup::files
