// DeviceFiles: one flat directory of append-only files, on space that is borrowed from the shards of a device. It is as
// much of a file system as RocksDB needs (rocks_file_system.h).
//
// All names, sizes and extents are in one table, which commit() replaces atomically (file_table.h). After a crash the
// directory is as it was at the last commit that returned, or at a later one. A file then has what it had at its last
// sync() or close() before that commit. File data has no checksums here; RocksDB has its own.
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
#include "kv/raw_device.h"

namespace cairn::kv {

class DeviceFiles {
  struct File {
    FileEntry entry;
    uint32_t references = 1;  // its name, and each reader and writer
    bool committed = false;   // a table has it
  };

 public:
  struct Options {
    Id128 device;
    FileSpace::Reserve reserve{};
    bool read_only = false;
    // Called on any thread when shortfall_bytes() or take_returned() has something for the shards.
    std::function<void()> on_space_change{};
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
    // Returns the number of bytes, which is smaller only at the end of the file.
    Result<size_t> read(uint64_t offset, std::span<char> out) const;

   private:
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
    // Returns whether a table has the file.
    bool publish();

    DeviceFiles& files_;
    const std::shared_ptr<File> file_;
    const SpacePriority priority_;
    std::string buffer_;
    uint64_t written_bytes_ = 0;  // whole pages until it is closed
    DeviceExtents room_;          // allocated, and not written yet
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

  Result<std::string> read_file(const std::string& name);
  // Atomic and durable.
  Result<void> replace_file(const std::string& name, std::string_view content);

  // The rest does no I/O.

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
  Result<DeviceExtents> allocate(uint64_t bytes, SpacePriority priority);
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
  mutable std::mutex mutex_;
  std::condition_variable space_changed_;
  FileSpace space_;
  std::map<std::string, std::shared_ptr<File>> files_;
  uint64_t lendable_bytes_ = 0;
  bool changed_ = false;  // since the last commit
  std::optional<Error> failure_;
  std::atomic<bool> nearly_full_{false};
  std::atomic<bool> full_{false};
};

}  // namespace cairn::kv
