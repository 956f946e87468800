// DeviceFiles: one flat directory of append-only files, on space that is borrowed from the shards of a device. It is as
// much of a file system as RocksDB needs (rocks_file_system.h).
//
// All names, sizes and extents are in one table, which commit() replaces atomically (file_table.h). After a crash the
// directory is as it was at the last commit that returned, or at a later one. A file then has what it had at its last
// sync() or close() before that commit.
//
// Each page has a checksum and redundancy (integrity/redundancy.h). A read that meets a bad page repairs it.
//
// Thread-safe. Calls that do I/O block, so they never run on a reactor. After a failed write or flush, files can only
// be read.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "kv/file_space.h"
#include "kv/file_table.h"
#include "kv/integrity/crc_cache.h"
#include "kv/integrity/segment_check.h"
#include "kv/raw_device.h"

namespace cairn::kv {

struct FileDamage {
  uint64_t lost_pages = 0;
  uint64_t unrepaired_pages = 0;  // the redundancy has their content, but they could not be rewritten

  uint64_t pages() const { return lost_pages + unrepaired_pages; }
};

class DeviceFiles {
  struct File {
    FileEntry entry;
    uint32_t references = 1;  // its name, and each reader and writer
    bool committed = false;   // a table has it
    // Reader::protect() has given it redundancy, and `entry` never changes again.
    std::atomic<bool> protected_later{false};
    std::map<uint64_t, FileDamage> damage;  // by segment
  };

 public:
  struct Options {
    Id128 device;
    FileSpace::Reserve reserve{};
    bool read_only = false;
    // Called on any thread when shortfall_bytes() or take_returned() has something for the shards.
    std::function<void()> on_space_change{};
    uint64_t spare_root_slot = 0;  // its offset on the device; 0: there is no room for one
  };

  // An empty directory without space, which is on the device from its first commit on. `device` outlives it.
  static Result<std::unique_ptr<DeviceFiles>> format(RawDevice& device, Options options);
  // Errors: corrupt, unsupported, io_error.
  static Result<std::unique_ptr<DeviceFiles>> mount(RawDevice& device, Options options);

  // A file as it was when it was opened, even if it is removed later.
  class Reader {
   public:
    Reader(DeviceFiles& files, std::shared_ptr<File> file, FileEntry entry);
    Reader(const Reader&) = delete;
    Reader& operator=(const Reader&) = delete;
    ~Reader() { files_.drop(*file_); }

    uint64_t size() const { return entry_.size; }
    // What a read does with a page that can't be repaired. A caller with checksums of its own can take it as it is, so
    // that reading ahead over it doesn't fail.
    enum class OnLoss : uint8_t { fail, pass_on };
    // Returns the number of bytes, which is smaller only at the end of the file. Errors: corrupt, io_error.
    Result<size_t> read(uint64_t offset, std::span<char> out, OnLoss on_loss = OnLoss::fail) const;

    uint64_t segments() const { return (entry_.bytes_in_extents() + kSegmentBytes - 1) / kSegmentBytes; }
    // Verifies and repairs the data and its redundancy. What remains is in damage().
    void scrub(uint64_t segment) const;
    bool is_protected() const { return current_entry().redundancy.kind != Redundancy::Kind::none; }
    // Adds redundancy to a file of an older release; durable with the next commit. One thread at a time.
    Result<void> protect() const;

   private:
    const FileEntry& current_entry() const { return file_->protected_later ? file_->entry : entry_; }
    // These take whole pages of one segment.
    Result<void> read_pages(uint64_t offset, std::span<char> out, OnLoss on_loss) const;
    bool matches_checksums(uint64_t offset, std::string_view pages) const;

    DeviceFiles& files_;
    const std::shared_ptr<File> file_;
    const FileEntry entry_;
    std::vector<uint64_t> starts_;  // of the extents, in the file
  };

  // One thread at a time. After an error, the file keeps what it had at the last sync().
  class Writer {
   public:
    Writer(DeviceFiles& files, std::shared_ptr<File> file, SpacePriority priority)
        : files_(files), file_(std::move(file)), priority_(priority) {}
    Writer(const Writer&) = delete;
    Writer& operator=(const Writer&) = delete;
    ~Writer() { files_.drop(*file_); }

    uint64_t size() const { return written_bytes_ + buffer_.size(); }
    // Errors: no_space, io_error.
    Result<void> append(std::string_view bytes);
    // As in POSIX: the content is durable if the name is, which takes a commit().
    Result<void> sync();
    // Durable with the next commit.
    Result<void> close();

   private:
    Result<void> write_out(size_t bytes);
    Result<void> make_room(DeviceExtents& room, DeviceExtents& of_file, uint64_t bytes, SpaceEnd end);
    // Returns whether a table has the file.
    bool publish();

    DeviceFiles& files_;
    const std::shared_ptr<File> file_;
    const SpacePriority priority_;
    std::string buffer_;
    uint64_t written_bytes_ = 0;  // whole pages until it is closed
    DeviceExtents room_;          // allocated, and not written yet
    DeviceExtents redundancy_room_;
    uint64_t redundancy_bytes_ = 0;                // written
    std::optional<RedundancyBuilder> redundancy_;  // from the first write on
    bool closed_ = false;
  };

  // Errors of all calls that name a file: not_found. Readers and writers don't outlive the directory.
  Result<std::unique_ptr<Reader>> open(const std::string& name);
  // Replaces a file of that name.
  Result<std::unique_ptr<Writer>> create(const std::string& name, SpacePriority priority = SpacePriority::small_file);
  Result<uint64_t> size_of(const std::string& name) const;
  std::vector<std::string> list() const;
  Result<void> rename(const std::string& from, const std::string& to);
  Result<void> remove(const std::string& name);
  Result<void> commit();
  // A commit that returns what a busy directory keeps for its next files. Does no I/O if there is nothing to return.
  Result<void> trim();

  Result<std::string> read_file(const std::string& name);
  // Atomic and durable.
  Result<void> replace_file(const std::string& name, std::string_view content);

  // Verifies all copies of root and table, and replaces bad ones.
  void scrub_table();

  // The rest does no I/O.

  // All later commits write the spare root, also after the next mount. An older release would leave it outdated.
  void keep_spare_root() { keeps_spare_root_ = true; }
  bool keeps_spare_root() const { return keeps_spare_root_; }

  // What reads and scrubs have found and not repaired, by file.
  std::map<std::string, FileDamage> damage() const;
  uint64_t repaired_pages() const { return repaired_pages_; }
  void count_repairs(uint64_t pages, std::string_view where);
  // The files without redundancy.
  std::vector<std::string> unprotected() const;

  // Why the files can only be read.
  Result<void> health() const;
  struct Usage {
    uint64_t used_bytes = 0;
    uint64_t owned_bytes = 0;      // including the reserve
    uint64_t available_bytes = 0;  // the reserve, and what the shards can lend
  };
  Usage usage() const;
  // Less is available than the reserve's target, or than half of it.
  bool nearly_full() const { return nearly_full_.load(std::memory_order_relaxed); }
  bool full() const { return full_.load(std::memory_order_relaxed); }

  // Raises the reserve's target.
  void set_compaction_backlog(uint64_t bytes);
  // The space that files of so many bytes take, with their reserve.
  uint64_t space_for(uint64_t bytes) const;

  // For the shards.
  DeviceExtents owned() const;
  uint64_t shortfall_bytes() const;
  void add_space(const DeviceExtents& extents);
  DeviceExtents take_returned();
  // What they can still lend. A writer that runs out of space waits for it.
  void set_lendable_bytes(uint64_t bytes);

 private:
  DeviceFiles(RawDevice& device, Options options);
  Result<void> adopt(FileTable table);
  Result<DeviceExtents> allocate(uint64_t bytes, SpacePriority priority, SpaceEnd end);
  Redundancy::Kind redundancy_for_table(uint64_t bytes) const;
  Result<CheckedSegment> repair_segment(File& file, const FileEntry& entry, uint64_t segment);
  Result<void> write_repairs(const CheckedSegment& segment);
  Result<void> write_redundancy(FileEntry& entry);
  Result<void> commit_once();
  void drop(File& file);
  Error fail(Error why);
  void notify_shards();
  // With mutex_ held.
  void unreference(File& file);
  void update_fullness();
  Result<void> writable() const;

  RawDevice& device_;
  const Options options_;
  std::mutex commit_mutex_;  // taken before mutex_, and held during I/O
  TableRoot root_;           // guarded by commit_mutex_
  std::mutex repair_mutex_;  // like commit_mutex_
  CrcCache crc_cache_;
  mutable std::mutex mutex_;
  std::condition_variable space_changed_;
  FileSpace space_;
  std::map<std::string, std::shared_ptr<File>> files_;
  uint64_t lendable_bytes_ = 0;
  bool changed_ = false;  // since the last commit
  std::optional<Error> failure_;
  uint64_t bad_table_copies_ = 0;
  std::atomic<uint64_t> repaired_pages_{0};
  std::atomic<bool> keeps_spare_root_{false};
  std::atomic<bool> nearly_full_{false};
  std::atomic<bool> full_{false};
};

}  // namespace cairn::kv
