#include "backup/files/capture.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "backup/files/format.h"
#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/leader/records.h"
#include "reactor/parallel.h"

namespace cairn::backup::files {
namespace {

using engine::kChunkBytes;
using RecordState = file::SnapshotRecord::State;
static_assert(kBlockBytes == engine::kUnitBytes, "Mapping::units has a bit for each block");

constexpr uint32_t kChunkReadBytes = 512 << 10;
constexpr size_t kParallelChunkReads = 8;
constexpr size_t kQueuedBytes = size_t{16} << 20;
constexpr size_t kQueuedMappings = 256;

struct CapturePosition {
  uint64_t last_loss = 0;
  std::string key = make_key(kInodes, 0);  // all smaller keys are complete
  uint64_t files = 0;
  uint64_t total_bytes = 0;
  uint64_t done_bytes = 0;
  // Each inode adds its weight for each name that it should have, and each name subtracts it. A lost record of either
  // kind leaves a remainder.
  uint64_t link_balance = 0;

  auto fields(this auto& self) {
    return std::tie(self.last_loss, self.key, self.files, self.total_bytes, self.done_bytes, self.link_balance);
  }
};

uint64_t link_weight(uint64_t inode) {
  const uint64_t mixed = inode * 0x9e3779b97f4a7c15;
  return mixed ^ mixed >> 29;
}

uint64_t inode_in(std::string_view key) { return file::keys::number_at<8>(key, 1); }
std::string_view name_in(std::string_view key) { return key.substr(1 + sizeof(uint64_t)); }

SavedInode to_saved(const file::Inode& inode) {
  const file::Attributes& from = inode.attributes;
  return {.type = from.type,
          .mode = from.mode,
          .links = from.links,
          .uid = from.uid,
          .gid = from.gid,
          .device_major = from.device_major,
          .device_minor = from.device_minor,
          .size = from.size,
          .atime = from.atime,
          .mtime = from.mtime,
          .ctime = from.ctime,
          .parent = inode.parent,
          .entries = inode.entries,
          .has_xattrs = inode.has_xattrs,
          .target = inode.target};
}

Error lost_part(std::string_view what, uint64_t inode) {
  return {Errc::corrupt, fmt::format("the file with inode number {} has lost {}; find it with 'cairn check lost', "
                                     "restore or remove it, and back up a new snapshot",
                                     file::Node{inode}.visible_id(), what)};
}

// Erases every key that is neither put nor kept. Between two kept ranges it does so only after note_removal(), so
// unchanged parts of the tree are not even fetched.
class TreeEditor {
 public:
  TreeEditor(TreeWriter& tree, std::string begin) : tree_(tree), next_(std::move(begin)) {}

  void note_removal() { has_garbage_ = true; }
  Task<Result<void>> advance_to(const std::string& key) {
    if (has_garbage_ && next_ < key) CO_TRY(co_await tree_.erase({next_, key}));
    next_ = std::max(next_, key);
    co_return Result<void>();
  }
  Task<Result<void>> keep(KeyRange range) {
    CO_TRY(co_await advance_to(range.begin));
    next_ = std::move(range.end);
    has_garbage_ = false;
    co_return Result<void>();
  }
  Task<Result<void>> put(std::string key, std::string value, std::string data = {}) {
    has_garbage_ = true;
    CO_TRY(co_await advance_to(key));
    next_.push_back('\0');
    co_return co_await tree_.put(std::move(key), std::move(value), std::move(data));
  }
  Task<Result<void>> finish() { return tree_.erase({.begin = next_}); }

 private:
  TreeWriter& tree_;
  std::string next_;
  bool has_garbage_ = true;
};

// Finds the inodes that own ascending mappings or extended attributes, and notices those that lack some.
class OwnerScan {
 public:
  OwnerScan(file::SnapshotScan inodes, char section) : inodes_(std::move(inodes)), section_(section) {}

  // Null: the file has no name. Valid until the next call.
  Task<Result<const file::Inode*>> seek(uint64_t number) {
    while (number_ < number) {
      if (missing_ > 0) co_return lost_part(section_ == kData ? "data" : "its extended attributes", number_);
      CO_TRY(const auto record, co_await inodes_.next());
      if (record && record->state == RecordState::superseded) continue;
      number_ = record ? inode_in(record->key) : UINT64_MAX;
      if (!record) co_return nullptr;
      CO_TRY(inode_, file::unseal_record<file::Inode>(record->value));
      if (inode_.attributes.links > 0)
        missing_ = section_ == kData ? inode_.attributes.allocated : uint64_t{inode_.has_xattrs};
    }
    co_return number_ == number&& inode_.attributes.links > 0 ? &inode_ : nullptr;
  }
  // Allocated bytes, or 1 for the record of extended attributes.
  void note_found(uint64_t amount) { missing_ -= std::min(missing_, amount); }

 private:
  file::SnapshotScan inodes_;
  char section_;
  uint64_t number_ = 0;
  file::Inode inode_;
  uint64_t missing_ = 0;
};

class SnapshotCapture {
 public:
  SnapshotCapture(Loop& loop, const CaptureSource& source, TreeWriter& tree, const CapturePosition& start,
                  Progress& progress)
      : loop_(loop),
        source_(source),
        tree_(tree),
        editor_(tree, start.files == 0 ? "" : start.key),
        position_(start),
        progress_(progress) {}

  Task<Result<Captured>> run();

 private:
  struct QueuedMapping {
    uint64_t inode = 0;
    uint64_t offset = 0;
    RecordState state = RecordState::changed;
    file::Mapping mapping{};
    std::vector<std::string> blocks{};  // empty ones are holes
  };

  file::SnapshotScan scan(const std::string& begin) const { return {loop_, source_.records, source_.snapshots, begin}; }
  // Where the section begins or resumes.
  std::string start_of(char section) const { return std::max(position_.key, make_key(section, 0)); }
  Task<Result<void>> checkpoint_before(std::string key);
  Task<Result<void>> save_inodes(std::string start);
  Task<Result<void>> save_data(std::string start);
  Task<Result<void>> save_mappings(std::vector<QueuedMapping> queue);
  Task<Result<void>> read_blocks(QueuedMapping& queued);
  Task<Result<void>> save_names(std::string start);
  Task<Result<void>> save_xattrs(std::string start);

  Loop& loop_;
  const CaptureSource& source_;
  TreeWriter& tree_;
  TreeEditor editor_;
  CapturePosition position_;
  Progress& progress_;
};

Task<Result<Captured>> SnapshotCapture::run() {
  const char section = position_.key.front();
  progress_.phase = "scanning files";
  progress_.total_bytes = 0;
  progress_.done_bytes = position_.done_bytes;
  if (section <= kInodes) CO_TRY(co_await save_inodes(start_of(kInodes)));
  progress_.phase = "reading files";
  progress_.total_bytes = position_.total_bytes;
  if (section <= kData) CO_TRY(co_await save_data(start_of(kData)));
  progress_.phase = "scanning directories";
  progress_.done_bytes = position_.total_bytes;
  if (section <= kNames) CO_TRY(co_await save_names(start_of(kNames)));
  if (position_.link_balance != 0 || position_.files == 0) {
    co_return Error(Errc::corrupt,
                    "the file system has lost inodes or directory entries; restore it, or copy the remaining files to "
                    "a new file system");
  }
  CO_TRY(co_await save_xattrs(start_of(kXattrs)));
  CO_TRY(co_await editor_.finish());
  co_return Captured{.size_bytes = position_.total_bytes, .files = position_.files};
}

Task<Result<void>> SnapshotCapture::checkpoint_before(std::string key) {
  if (!tree_.checkpoint_due()) co_return Result<void>();
  CO_TRY(co_await editor_.advance_to(key));
  CO_TRY(co_await source_.validate());
  position_.key = std::move(key);
  co_return co_await tree_.checkpoint(encode_value(position_));
}

Task<Result<void>> SnapshotCapture::save_inodes(std::string start) {
  for (file::SnapshotScan inodes = scan(file::keys::inode(inode_in(start)));;) {
    CO_TRY(const auto record, co_await inodes.next());
    if (!record) co_return Result<void>();
    CO_TRY(const file::Inode inode, file::unseal_record<file::Inode>(record->value));
    const file::Attributes& attributes = inode.attributes;
    if (record->state == RecordState::superseded || attributes.links == 0) {
      editor_.note_removal();
      continue;
    }
    const uint64_t number = inode_in(record->key);
    const KeyRange keys = keys_of(kInodes, number);
    CO_TRY(co_await checkpoint_before(keys.begin));
    if (record->state == RecordState::unchanged) {
      CO_TRY(co_await editor_.keep(keys));
    } else {
      CO_TRY(co_await editor_.put(keys.begin, encode_value(to_saved(inode))));
    }
    if (number != file::kRootInode)
      position_.link_balance += link_weight(number) * (attributes.is_directory() ? 1 : attributes.links);
    position_.link_balance += link_weight(~number) * inode.entries;
    position_.total_bytes += attributes.allocated;
    ++position_.files;
    ++progress_.files;
  }
}

// A resumed scan begins with the file's first mapping, because the check for lost ones needs them all.
Task<Result<void>> SnapshotCapture::save_data(std::string start) {
  OwnerScan owners(scan(file::keys::inode(inode_in(start))), kData);
  std::vector<QueuedMapping> queue;
  size_t queued_bytes = 0;
  for (file::SnapshotScan mappings = scan(file::keys::mapping(inode_in(start), 0));;) {
    CO_TRY(const auto record, co_await mappings.next());
    CO_TRY(const file::Inode* owner, co_await owners.seek(record ? inode_in(record->key) : UINT64_MAX));
    if (!record) co_return co_await save_mappings(std::move(queue));
    const uint64_t index = file::keys::number_at<8>(name_in(record->key), 0);
    QueuedMapping queued{inode_in(record->key), index * kChunkBytes, record->state};
    CO_TRY(queued.mapping, file::unseal_record<file::Mapping>(record->value));
    if (owner != nullptr && queued.state != RecordState::superseded) owners.note_found(queued.mapping.allocated());
    if (data_key(queued.inode, queued.offset) < start) continue;
    if (owner == nullptr || index >= std::min(owner->chunks, owner->cut) || queued.offset >= owner->attributes.size) {
      queued.state = RecordState::superseded;
    } else if (queued.state == RecordState::changed) {
      uint32_t& length = queued.mapping.length;
      length = static_cast<uint32_t>(std::min<uint64_t>(length, owner->attributes.size - queued.offset));
      queued_bytes += length;
    }
    queue.push_back(std::move(queued));
    if (queue.size() < kQueuedMappings && queued_bytes < kQueuedBytes) continue;
    CO_TRY(co_await save_mappings(std::exchange(queue, {})));
    queued_bytes = 0;
  }
}

Task<Result<void>> SnapshotCapture::save_mappings(std::vector<QueuedMapping> queue) {
  CO_TRY(
      co_await in_parallel(loop_, queue.size(), [&](size_t i) { return read_blocks(queue[i]); }, kParallelChunkReads));
  for (QueuedMapping& queued : queue) {
    if (queued.state != RecordState::unchanged) editor_.note_removal();
    if (queued.state == RecordState::superseded) continue;
    const KeyRange keys{data_key(queued.inode, queued.offset), data_key(queued.inode, queued.offset + kChunkBytes)};
    CO_TRY(co_await checkpoint_before(keys.begin));
    if (queued.state == RecordState::unchanged) CO_TRY(co_await editor_.keep(keys));
    for (size_t i = 0; i < queued.blocks.size(); ++i) {
      if (queued.blocks[i].empty()) continue;
      CO_TRY(co_await editor_.put(data_key(queued.inode, queued.offset + i * kBlockBytes), "",
                                  std::move(queued.blocks[i])));
    }
    position_.done_bytes += queued.mapping.allocated();
    progress_.done_bytes = position_.done_bytes;
  }
  co_return Result<void>();
}

// Unallocated blocks are read too: a write that was never acknowledged may have left bytes there, which readers see.
Task<Result<void>> SnapshotCapture::read_blocks(QueuedMapping& queued) {
  if (queued.state != RecordState::changed) co_return Result<void>();
  const file::Mapping& mapping = queued.mapping;
  progress_.read_bytes += mapping.length;
  if (mapping.is_inline()) {
    queued.blocks.push_back(mapping.data.substr(0, mapping.length));
    co_return Result<void>();
  }
  for (uint32_t offset = 0; offset < mapping.length; offset += kChunkReadBytes) {
    const uint32_t length = std::min(kChunkReadBytes, mapping.length - offset);
    Result<mem::BufChain> data = co_await source_.read_chunk(mapping.chunk, offset, length);
    if (data.code() == Errc::not_found || data.code() == Errc::corrupt) co_return lost_part("data", queued.inode);
    if (!data) co_return data.error();
    for (size_t done = 0; done < length; done += kBlockBytes) {
      const size_t size = std::min(kBlockBytes, length - done);
      std::string block;
      block.reserve(size);
      data->split_front(std::min(size, data->size())).for_each([&](std::span<const std::byte> slice) {
        block.append(reinterpret_cast<const char*>(slice.data()), slice.size());
      });
      block.resize(size);  // The chunk may end early.
      const std::string_view bytes = block;
      const bool is_allocated = (mapping.units >> queued.blocks.size() & 1) != 0;
      const bool is_hole = !is_allocated && bytes.front() == '\0' && bytes.starts_with(bytes.substr(1));
      queued.blocks.push_back(is_hole ? std::string() : std::move(block));
    }
  }
  co_return Result<void>();
}

Task<Result<void>> SnapshotCapture::save_names(std::string start) {
  for (file::SnapshotScan names = scan(file::keys::name(inode_in(start), name_in(start)));;) {
    CO_TRY(const auto record, co_await names.next());
    if (!record) co_return Result<void>();
    if (record->state == RecordState::superseded) {
      editor_.note_removal();
      continue;
    }
    CO_TRY(const file::Name name, file::unseal_record<file::Name>(record->value));
    const uint64_t directory = inode_in(record->key);
    const std::string key = make_key(kNames, directory, name_in(record->key));
    const KeyRange keys{key, key + '\0'};
    CO_TRY(co_await checkpoint_before(key));
    if (record->state == RecordState::unchanged) {
      CO_TRY(co_await editor_.keep(keys));
    } else {
      CO_TRY(co_await editor_.put(key, encode_value(name.inode)));
    }
    position_.link_balance -= link_weight(name.inode) + link_weight(~directory);
  }
}

Task<Result<void>> SnapshotCapture::save_xattrs(std::string start) {
  OwnerScan owners(scan(file::keys::inode(inode_in(start))), kXattrs);
  for (file::SnapshotScan records = scan(file::keys::xattrs(inode_in(start)));;) {
    CO_TRY(const auto record, co_await records.next());
    CO_TRY(const file::Inode* owner, co_await owners.seek(record ? inode_in(record->key) : UINT64_MAX));
    if (!record) co_return Result<void>();
    if (record->state == RecordState::superseded || owner == nullptr || !owner->has_xattrs) {
      editor_.note_removal();
      continue;
    }
    owners.note_found(1);
    const KeyRange keys = keys_of(kXattrs, inode_in(record->key));
    CO_TRY(co_await checkpoint_before(keys.begin));
    if (record->state == RecordState::unchanged) {
      CO_TRY(co_await editor_.keep(keys));
      continue;
    }
    CO_TRY(file::Xattrs xattrs, file::unseal_record<file::Xattrs>(record->value));
    std::ranges::sort(xattrs.list, {}, &file::Xattr::name);
    for (file::Xattr& xattr : xattrs.list) {
      std::string block;
      if (xattr.value.size() > kMaxInlineXattrBytes) block.swap(xattr.value);
      CO_TRY(co_await editor_.put(keys.begin + xattr.name, std::move(xattr.value), std::move(block)));
    }
  }
}

}  // namespace

Task<Result<Captured>> capture_snapshot(Loop& loop, CaptureSource source, Upload upload, Progress* progress) {
  CapturePosition start{.last_loss = source.last_loss};
  const Result<CapturePosition> stored = decode_value<CapturePosition>(upload.position);
  if (stored && stored->last_loss == source.last_loss && stored->key.size() >= start.key.size()) start = *stored;
  SnapshotCapture capture(loop, source, *upload.tree, start, *progress);
  Result<Captured> captured = co_await capture.run();
  // A snapshot that is being removed looks like lost data.
  if (captured || captured.code() == Errc::corrupt) CO_TRY(co_await source.validate());
  co_return captured;
}

}  // namespace cairn::backup::files
