#include "scenarios/backups/backup_content.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <utility>

#include "backup/files/walk.h"
#include "backup/volumes/volume_backup.h"
#include "base/crc32c.h"
#include "replica/small_or_data.h"

namespace cairn::scenarios {
namespace {

// A short last page counts as one that ends in zeroes.
void add_content_pages(BackupContent& content, const std::string& path, uint64_t offset, std::string data) {
  static constexpr std::array<char, engine::kPageBytes> kZeroPage{};
  const std::string_view zeroes(kZeroPage.data(), kZeroPage.size());
  data.resize((data.size() + zeroes.size() - 1) / zeroes.size() * zeroes.size());
  for (size_t at = 0; at < data.size(); at += zeroes.size()) {
    if (std::string_view(data).substr(at, zeroes.size()) == zeroes) continue;
    content[fmt::format("{} at {}", path, offset + at)] = fmt::format("{:08x}", crc32c(&data[at], zeroes.size()));
  }
}

std::string inode_content(uint64_t number, const auto& inode, const std::string& target) {
  return fmt::format("inode {}, type {}, mode {:o}, {} links, owner {}:{}, size {}, mtime {}, target '{}'", number,
                     std::to_underlying(inode.type), inode.mode, inode.links, inode.uid, inode.gid,
                     inode.type == file::FileType::regular ? inode.size : 0, inode.mtime, target);
}

std::string xattr_content_key(const std::string& path, const std::string& name) {
  return fmt::format("{} xattr {}", path, name);
}

class FileContentReader {
 public:
  FileContentReader(file::FileClient& files, Id128 id, client::CallContext context)
      : files_(files), id_(id), context_(context) {}

  Task<Result<BackupContent>> read(std::string snapshot) {
    if (snapshot.empty()) {
      CO_TRY(co_await add({}, ""));
      co_return content_;
    }
    CO_TRY(const file::Reply found, co_await ask({file::kSnapshotsInode}, file::op::Lookup{snapshot}));
    CO_TRY(co_await ask({}, file::op::AwaitSnapshot()));
    CO_TRY(co_await add(found.node, ""));
    CO_TRY(co_await ask(found.node, file::op::GetAttributes()));  // fails if it was removed meanwhile
    co_return content_;
  }

 private:
  static Result<file::Reply> checked(file::Reply reply) {
    if (reply.ok()) return reply;
    return Error(Errc::unavailable, fmt::format("a file request has status {}", std::to_underlying(reply.status)));
  }

  Task<Result<file::Reply>> ask(file::Node node, file::Operation operation) {
    const file::Request request{.file_system = id_, .node = node, .operation = std::move(operation)};
    co_return checked(co_await files_.call(request, context_));
  }

  Task<Result<void>> add(file::Node node, std::string path) {
    CO_TRY(const file::Reply described, co_await ask(node, file::op::GetAttributes()));
    const file::Attributes& inode = *described.file.after;
    file::Reply link;
    if (inode.type == file::FileType::symlink) {
      CO_TRY(link, co_await ask(node, file::op::ReadLink()));
    }
    content_[path] = inode_content(node.inode, inode, link.data);
    CO_TRY(const file::Reply names, co_await ask(node, file::op::ListXattrs()));
    for (const auto part : std::views::split(names.data, '\0')) {
      const std::string name(part.begin(), part.end());
      if (name.empty()) continue;
      CO_TRY(const file::Reply value, co_await ask(node, file::op::GetXattr{name}));
      content_[xattr_content_key(path, name)] = value.data;
    }
    if (inode.type == file::FileType::regular) CO_TRY(co_await add_data(node, path, inode.size));
    if (!inode.is_directory()) co_return Result<void>();
    CO_TRY(const file::Reply listing, co_await ask(node, file::op::ReadDirectory()));
    ASSERT(!listing.more_entries);
    for (const file::DirectoryEntry& entry : listing.entries) {
      if (entry.name == "." || entry.name == "..") continue;
      CO_TRY(co_await add(entry.node, path.empty() ? entry.name : fmt::format("{}/{}", path, entry.name)));
    }
    co_return Result<void>();
  }

  Task<Result<void>> add_data(file::Node node, std::string path, uint64_t size) {
    const file::Request request{.file_system = id_, .node = node};
    for (uint64_t offset = 0; offset < size; offset += engine::kChunkBytes) {
      mem::BufChain data;
      CO_TRY(checked(co_await files_.read(request, offset, kBackupBytesOfChunk, data, context_)));
      add_content_pages(content_, path, offset, replica::metadata_bytes(data));
    }
    co_return Result<void>();
  }

  file::FileClient& files_;
  const Id128 id_;
  const client::CallContext context_;
  BackupContent content_;
};

struct ImageContent final : backup::Output {
  Task<Result<void>> write(std::string bytes) override {
    const uint64_t offset = std::exchange(size, size + bytes.size());
    add_content_pages(content, "page", offset, std::move(bytes));
    co_return Result<void>();
  }
  Task<Result<void>> write_zeroes(uint64_t bytes) override {
    size += bytes;
    co_return Result<void>();
  }

  uint64_t size = 0;
  BackupContent content;
};

Task<Result<BackupContent>> content_of_keys(backup::TreeReader* tree, backup::KeyRange range) {
  BackupContent content;
  for (const auto cursor = tree->scan({.range = std::move(range), .with_data = true});;) {
    CO_TRY(auto entries, co_await cursor->next());
    if (entries.empty()) co_return content;
    for (backup::Entry& entry : entries) content[entry.key] = std::move(entry.data);
  }
}

Task<Result<BackupContent>> content_of_saved_files(backup::TreeReader* tree) {
  namespace saved = backup::files;
  BackupContent content;
  saved::DirectoryWalk walk(*tree, saved::DirectoryWalk::Paths::whole);
  CO_TRY(co_await walk.start({}));
  for (;;) {
    CO_TRY(const auto steps, co_await walk.next());
    if (steps.empty()) co_return content;
    for (const saved::WalkStep& step : steps) {
      if (step.leaves) continue;
      content[step.path] = inode_content(step.number, step.inode, step.inode.target);
      for (const auto& [name, value] : step.xattrs) content[xattr_content_key(step.path, name)] = value;
      CO_TRY(auto blocks, co_await content_of_keys(tree, saved::keys_of(saved::kData, step.number)));
      for (auto& [key, data] : blocks) {
        CO_TRY(const saved::ParsedKey parsed, saved::parse_key(key));
        add_content_pages(content, step.path, parsed.offset, std::move(data));
      }
    }
  }
}

}  // namespace

Task<Result<BackupContent>> content_of_volume(std::shared_ptr<block::Volume> volume, client::CallContext context) {
  if (volume == nullptr) co_return Error(Errc::unavailable, "the node does not serve the volume");
  const uint64_t size = volume->info().bytes;
  BackupContent content{{"size", std::to_string(size)}};
  for (uint64_t offset = 0; offset < size; offset += engine::kChunkBytes) {
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(kBackupBytesOfChunk, size - offset));
    CO_TRY(const mem::BufChain data, co_await volume->read(offset, length, context));
    add_content_pages(content, "page", offset, replica::metadata_bytes(data));
  }
  co_return content;
}

Task<Result<BackupContent>> content_of_files(file::FileClient* files, Id128 file_system, std::string snapshot,
                                             client::CallContext context) {
  FileContentReader reader(*files, file_system, context);
  co_return co_await reader.read(std::move(snapshot));
}

Task<Result<BackupContent>> content_of_backup(backup::Repository* repository, std::string id) {
  CO_TRY(backup::OpenBackup opened, co_await repository->open_backup(id));
  const backup::SourceKind kind = opened.info.source.kind;
  if (kind == backup::SourceKind::configuration) co_return co_await content_of_keys(opened.tree.get(), {});
  if (kind == backup::SourceKind::file_system) co_return co_await content_of_saved_files(opened.tree.get());
  ImageContent image;
  CO_TRY(co_await backup::extract_image(&opened, &image, nullptr));
  image.content["size"] = std::to_string(image.size);
  co_return std::move(image.content);
}

std::string first_difference(const BackupContent& found, const BackupContent& expected) {
  const auto [here, there] = std::ranges::mismatch(found, expected);
  if (here == found.end() && there == expected.end()) return "";
  const auto name = [](auto at, auto end) {
    return at == end ? "nothing" : fmt::format("'{}' ({:.200})", at->first, at->second);
  };
  return fmt::format("it has {} where the snapshot has {}", name(here, found.end()), name(there, expected.end()));
}

}  // namespace cairn::scenarios
