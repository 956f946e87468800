#include "file/copy/tree_copy.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "reactor/parallel.h"

namespace cairn::file {
namespace {

// Small, because no memory is reserved for it.
constexpr uint32_t kTreeCopyStepBytes = 256 << 10;
// Each subdirectory discards the rest of a listing.
constexpr uint32_t kTreeCopyEntries = 64;
// Files up to this size are copied side by side, so that they share their commits.
constexpr uint64_t kTreeCopySmallBytes = 64 << 10;
constexpr size_t kTreeCopyParallelFiles = 64;

bool is_dot_entry(const DirectoryEntry& entry) { return entry.name == "." || entry.name == ".."; }

}  // namespace

Request TreeCopy::of_source(uint64_t inode, Operation operation) const {
  return {.file_system = plan_.source, .node = {inode, plan_.snapshot}, .operation = std::move(operation)};
}

Request TreeCopy::of_destination(Node node, Operation operation) const {
  return {.file_system = plan_.destination,
          .node = node,
          .exports_revision = plan_.exports_revision,
          .operation = std::move(operation)};
}

Task<FsResult<Reply>> TreeCopy::ask(Request request) {
  Reply reply = co_await files_.call(std::move(request), context_);
  if (!reply.ok()) co_return reply.status;
  co_return reply;
}

Task<FsResult<std::optional<Reply>>> TreeCopy::find(Node directory, std::string name) {
  FsResult<Reply> found = co_await ask(of_destination(directory, op::Lookup{std::move(name)}));
  if (found) co_return std::optional(*std::move(found));
  if (found.status() == Status::not_found) co_return std::optional<Reply>();
  co_return found.status();
}

Task<FsResult<Reply>> TreeCopy::find_or_create(Node directory, op::Create wanted) {
  FsResult<Reply> created = co_await ask(of_destination(directory, wanted));
  if (created.status() != Status::exists) co_return created;
  co_return co_await ask(of_destination(directory, op::Lookup{std::move(wanted.name)}));
}

Task<FsResult<Reply>> TreeCopy::create_like(const DirectoryEntry& entry, Node directory, std::string name) {
  const Attributes like = entry.attributes.value_or(Attributes());
  op::Create wanted{.name = std::move(name),
                    .type = entry.type,
                    .initial = {.size = like.size},
                    .device_major = like.device_major,
                    .device_minor = like.device_minor};
  if (entry.type == FileType::symlink) {
    CO_TRY(Reply link, co_await ask(of_source(entry.node.inode, op::ReadLink())));
    wanted.target = std::move(link.data);
  }
  co_return co_await find_or_create(directory, std::move(wanted));
}

Task<FsResult<bool>> TreeCopy::run(Time until) {
  until_ = until;
  do {
    if (small_files_.size() + left_directories_.size() >= 4 * kTreeCopyParallelFiles) CO_TRY(co_await copy_deferred());
    if (entries_.empty()) {
      const op::ReadDirectory next{.cookie = position_.cookie, .max_entries = kTreeCopyEntries};
      CO_TRY(const Reply listing, co_await ask(of_source(position_.source_directory, next)));
      entries_.assign(listing.entries.begin(), listing.entries.end());
    }
    if (entries_.empty() && position_.source_directory == kRootInode) {
      CO_TRY(co_await copy_deferred());
      CO_TRY(co_await remove_staging());
      CO_TRY(co_await copy_metadata(kRootInode, {}));
      co_return true;
    }
    if (entries_.empty()) {
      CO_TRY(co_await leave());
      continue;
    }
    DirectoryEntry entry = std::move(entries_.front());
    entries_.pop_front();
    if (entry.type != FileType::directory) {
      CO_TRY(const Reply source, co_await ask(of_source(entry.node.inode, op::GetAttributes())));
      entry.attributes = source.file.after;
      const Attributes like = entry.attributes.value_or(Attributes());
      if (like.links <= 1 && like.size <= kTreeCopySmallBytes) {
        small_files_.push_back({entry, {position_.directory}});
      } else {
        CO_TRY(const bool complete,
               co_await (like.links > 1 ? copy_linked_file(entry)
                                        : copy_file(entry, {position_.directory}, position_.offset)));
        if (!complete) break;
      }
    } else if (!is_dot_entry(entry)) {
      CO_TRY(co_await enter(entry));
      continue;
    }
    position_.cookie = entry.cookie;
    position_.offset = 0;
  } while (files_.loop().now() < until_);
  entries_.clear();
  CO_TRY(co_await copy_deferred());
  co_return false;
}

Task<FsResult<void>> TreeCopy::copy_deferred() {
  const auto files = std::exchange(small_files_, {});
  const auto file = [&](size_t i) { return copy_small_file(files[i].first, files[i].second); };
  CO_TRY(co_await in_parallel(files_.loop(), files.size(), file, kTreeCopyParallelFiles));
  const auto left = std::exchange(left_directories_, {});
  const auto directory = [&](size_t i) { return copy_metadata(left[i].source_directory, {left[i].directory}); };
  co_return co_await in_parallel(files_.loop(), left.size(), directory, kTreeCopyParallelFiles);
}

Task<FsResult<void>> TreeCopy::copy_small_file(const DirectoryEntry& entry, Node directory) {
  uint64_t offset = 0;
  for (bool complete = false; !complete;) {
    CO_TRY(complete, co_await copy_file(entry, directory, offset));
  }
  co_return FsResult<void>();
}

Task<FsResult<bool>> TreeCopy::copy_file(const DirectoryEntry& entry, Node directory, uint64_t& offset) {
  CO_TRY(const Reply copy, co_await create_like(entry, directory, entry.name));
  co_return co_await fill(entry, copy.node, offset);
}

// The staging directory has such a file under its inode number in the source, until it gets its last name. It gets its
// first one only when it is complete.
Task<FsResult<bool>> TreeCopy::copy_linked_file(const DirectoryEntry& entry) {
  const Node directory{position_.directory};
  CO_TRY(const auto named, co_await find(directory, entry.name));
  if (named) co_return true;
  CO_TRY(const Reply staging, co_await find_or_create({}, {.name = staging_name(), .type = FileType::directory}));
  const std::string number = std::to_string(entry.node.inode);
  CO_TRY(const Reply copy, co_await create_like(entry, staging.node, number));
  const uint32_t links = copy.file.after.value_or(Attributes()).links;
  if (links == 1) {
    CO_TRY(const bool complete, co_await fill(entry, copy.node, position_.offset));
    if (!complete) co_return false;
  }
  Request naming = of_destination(directory, op::Link{.file = copy.node, .name = entry.name});
  if (links == entry.attributes.value_or(Attributes()).links) {
    naming = of_destination(
        staging.node, op::Rename{.name = number, .to_directory = directory, .to_name = entry.name, .no_replace = true});
  }
  CO_TRY(co_await ask(std::move(naming)));
  co_return true;
}

Task<FsResult<bool>> TreeCopy::fill(const DirectoryEntry& entry, Node copy, uint64_t& offset) {
  bool complete = true;
  if (entry.type == FileType::regular) {
    CO_TRY(complete, co_await copy_data(entry, copy, offset));
  }
  // Also of an incomplete file, because an overlapping copy may have completed it before these writes.
  CO_TRY(co_await copy_metadata(entry.node.inode, copy));
  co_return complete;
}

Task<FsResult<bool>> TreeCopy::copy_data(const DirectoryEntry& entry, Node copy, uint64_t& offset) {
  const uint64_t size = entry.attributes.value_or(Attributes()).size;
  const Request source = of_source(entry.node.inode);
  uint64_t hole = size <= kInlineBytes ? size : 0;  // the next one
  while (offset < size) {
    if (offset >= hole) {
      const Reply start = co_await files_.seek(source, offset, false, context_);
      if (!start.ok()) co_return start.status;
      offset = start.offset;
      if (offset >= size) break;
      const Reply end = co_await files_.seek(source, offset, true, context_);
      if (!end.ok()) co_return end.status;
      hole = end.offset;
    }
    mem::BufChain data;
    const auto length = static_cast<uint32_t>(std::min<uint64_t>(hole - offset, kTreeCopyStepBytes));
    Reply reply = co_await files_.read(source, offset, length, data, context_);
    if (!reply.ok()) co_return reply.status;
    if (length == 0 || data.size() != length) co_return Status::io_error;
    CO_TRY(data, co_await files_.copy_for_write(data, context_.cancel));
    reply = co_await files_.write(of_destination(copy), offset, std::move(data), context_);
    if (!reply.ok()) co_return reply.status;
    offset += length;
    if (offset < size && files_.loop().now() >= until_) co_return false;
  }
  co_return true;
}

// After the content, whose creation would change the times and inherit a default ACL.
Task<FsResult<void>> TreeCopy::copy_metadata(uint64_t source, Node copy) {
  CO_TRY(const Reply names, co_await ask(of_source(source, op::ListXattrs())));
  for (const auto part : std::views::split(names.data, '\0')) {
    const std::string name(part.begin(), part.end());
    if (name.empty()) continue;
    CO_TRY(Reply value, co_await ask(of_source(source, op::GetXattr{name})));
    CO_TRY(co_await ask(of_destination(copy, op::SetXattr{.name = name, .value = std::move(value.data)})));
  }
  CO_TRY(const Reply found, co_await ask(of_source(source, op::GetAttributes())));
  const Attributes like = found.file.after.value_or(Attributes());
  const AttributeChanges changes{
      .mode = like.mode, .uid = like.uid, .gid = like.gid, .atime = like.atime, .mtime = like.mtime};
  CO_TRY(co_await ask(of_destination(copy, op::SetAttributes{changes})));
  co_return FsResult<void>();
}

Task<FsResult<void>> TreeCopy::enter(const DirectoryEntry& entry) {
  CO_TRY(const Reply copy, co_await create_like(entry, {position_.directory}, entry.name));
  parents_.push_back({position_.source_directory, position_.directory, entry.cookie});
  position_ = {entry.node.inode, copy.node.inode};
  entries_.clear();
  co_return FsResult<void>();
}

Task<FsResult<void>> TreeCopy::leave() {
  left_directories_.push_back(position_);
  if (parents_.empty()) {
    CO_TRY(position_, co_await find_position_in_parent());
  } else {
    position_ = parents_.back();
    parents_.pop_back();
  }
  co_return FsResult<void>();
}

// A search instead of a stored stack keeps a position small at any depth.
Task<FsResult<CopyPosition>> TreeCopy::find_position_in_parent() {
  CO_TRY(const Reply source, co_await ask(of_source(position_.source_directory, op::Lookup{".."})));
  CO_TRY(const Reply copy, co_await ask(of_destination({position_.directory}, op::Lookup{".."})));
  for (uint64_t cookie = 0;;) {
    CO_TRY(const Reply listing, co_await ask(of_source(source.node.inode, op::ReadDirectory{.cookie = cookie})));
    if (listing.entries.empty()) co_return Status::io_error;
    for (const DirectoryEntry& entry : listing.entries) {
      cookie = entry.cookie;
      if (entry.node.inode == position_.source_directory)
        co_return CopyPosition{source.node.inode, copy.node.inode, cookie};
    }
  }
}

// The ID is random, so the source has no such name.
std::string TreeCopy::staging_name() const { return ".copy-" + plan_.destination.to_string(); }

// Only steps that have overlapped leave a file there.
Task<FsResult<void>> TreeCopy::remove_staging() {
  CO_TRY(const auto staging, co_await find({}, staging_name()));
  if (!staging) co_return FsResult<void>();
  CO_TRY(const Reply listing, co_await ask(of_destination(staging->node, op::ReadDirectory())));
  for (const DirectoryEntry& entry : listing.entries) {
    if (!is_dot_entry(entry)) CO_TRY(co_await ask(of_destination(staging->node, op::Remove{entry.name})));
  }
  CO_TRY(co_await ask(of_destination({}, op::Remove{.name = staging_name(), .directory = true})));
  co_return FsResult<void>();
}

}  // namespace cairn::file
