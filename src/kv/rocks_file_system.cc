#include "kv/rocks_file_system.h"

#include <rocksdb/db.h>
#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>

#include <algorithm>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace cairn::kv {
namespace {

using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using OnLoss = DeviceFiles::Reader::OnLoss;

template <typename T>
IOStatus io_status(const Result<T>& result) {
  if (result) return IOStatus::OK();
  const std::string& message = result.error().message();
  if (result.code() == Errc::no_space) return IOStatus::NoSpace(message);
  if (result.code() == Errc::not_found) return IOStatus::PathNotFound(message);
  if (result.code() == Errc::corrupt) return IOStatus::Corruption(message);
  return IOStatus::IOError(message);
}

std::string file_name(const std::string& path) { return path.substr(path.rfind('/') + 1); }

IOStatus read_slice(const DeviceFiles::Reader& reader, uint64_t offset, std::span<char> scratch, OnLoss on_loss,
                    rocksdb::Slice* result) {
  const Result<size_t> bytes = reader.read(offset, scratch, on_loss);
  *result = rocksdb::Slice(scratch.data(), bytes.value_or(0));
  return io_status(bytes);
}

class RocksSequentialFile final : public rocksdb::FSSequentialFile {
 public:
  RocksSequentialFile(std::unique_ptr<DeviceFiles::Reader> reader, OnLoss on_loss)
      : reader_(std::move(reader)), on_loss_(on_loss) {}

  IOStatus Read(size_t n, const IOOptions&, rocksdb::Slice* result, char* scratch, IODebugContext*) override {
    IOStatus status = read_slice(*reader_, offset_, {scratch, n}, on_loss_, result);
    offset_ += result->size();
    return status;
  }
  IOStatus Skip(uint64_t n) override {
    offset_ += n;
    return IOStatus::OK();
  }

 private:
  const std::unique_ptr<DeviceFiles::Reader> reader_;
  const OnLoss on_loss_;
  uint64_t offset_ = 0;
};

// Without Prefetch(), RocksDB reads ahead into buffers of its own.
class RocksRandomAccessFile final : public rocksdb::FSRandomAccessFile {
 public:
  explicit RocksRandomAccessFile(std::unique_ptr<DeviceFiles::Reader> reader) : reader_(std::move(reader)) {}

  IOStatus Read(uint64_t offset, size_t n, const IOOptions&, rocksdb::Slice* result, char* scratch,
                IODebugContext*) const override {
    return read_slice(*reader_, offset, {scratch, n}, OnLoss::pass_on, result);
  }

 private:
  const std::unique_ptr<DeviceFiles::Reader> reader_;
};

class RocksWritableFile final : public rocksdb::FSWritableFile {
 public:
  explicit RocksWritableFile(std::unique_ptr<DeviceFiles::Writer> writer) : writer_(std::move(writer)) {}

  using rocksdb::FSWritableFile::Append;
  IOStatus Append(const rocksdb::Slice& data, const IOOptions&, IODebugContext*) override {
    return io_status(writer_->append({data.data(), data.size()}));
  }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return io_status(writer_->sync()); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return io_status(writer_->close()); }
  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return writer_->size(); }

 private:
  const std::unique_ptr<DeviceFiles::Writer> writer_;
};

class RocksDirectory final : public rocksdb::FSDirectory {
 public:
  explicit RocksDirectory(DeviceFiles& files) : files_(files) {}

  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return io_status(files_.commit()); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }

 private:
  DeviceFiles& files_;
};

// Learns how much space compactions will need, and which files they write. A file's I/O priority doesn't tell: while
// writes are stalled, flushes and compactions have the same one.
class CompactionWatch final : public rocksdb::EventListener {
 public:
  explicit CompactionWatch(DeviceFiles& files) : files_(files) {}

  SpacePriority priority_of_new(const std::string& name) {
    if (!name.ends_with(".sst")) return SpacePriority::small_file;
    const std::lock_guard lock(mutex_);
    return outputs_.erase(name) > 0 ? SpacePriority::compaction : SpacePriority::flush;
  }

  // Not called for CompactionGuard's merges, which may thus use the space of flushes: they are small, and free some.
  void OnCompactionBegin(rocksdb::DB*, const rocksdb::CompactionJobInfo& info) override {
    const std::lock_guard lock(mutex_);
    jobs_.insert(info.job_id);
  }
  void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& info) override {
    const std::lock_guard lock(mutex_);
    if (jobs_.contains(info.job_id)) outputs_.insert(file_name(info.file_path));
  }
  void OnFlushCompleted(rocksdb::DB* db, const rocksdb::FlushJobInfo&) override { note_backlog(*db); }
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& info) override {
    note_backlog(*db);
    const std::lock_guard lock(mutex_);
    jobs_.erase(info.job_id);
  }

 private:
  void note_backlog(rocksdb::DB& db) {
    uint64_t bytes = 0;
    db.GetIntProperty(rocksdb::DB::Properties::kEstimatePendingCompactionBytes, &bytes);
    files_.set_compaction_backlog(bytes);
  }

  DeviceFiles& files_;
  std::mutex mutex_;
  std::set<int> jobs_;
  std::set<std::string> outputs_;  // announced, and not created yet
};

class RocksFileSystem final : public rocksdb::FileSystem {
 public:
  RocksFileSystem(DeviceFiles& files, std::shared_ptr<CompactionWatch> watch, uint64_t memtable_bytes)
      : files_(files), watch_(std::move(watch)), memtable_bytes_(memtable_bytes) {}

  const char* Name() const override { return "CairnDeviceFiles"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions&,
                             std::unique_ptr<rocksdb::FSSequentialFile>* result, IODebugContext*) override {
    const std::string name = file_name(path);
    // Any content will do as the database's id.
    return wrap<RocksSequentialFile>(files_.open(name), result, name == "IDENTITY" ? OnLoss::pass_on : OnLoss::fail);
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions&,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* result, IODebugContext*) override {
    return wrap<RocksRandomAccessFile>(files_.open(file_name(path)), result);
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSWritableFile>* result, IODebugContext*) override {
    const std::string name = file_name(path);
    return wrap<RocksWritableFile>(files_.create(name, watch_->priority_of_new(name)), result);
  }
  IOStatus NewDirectory(const std::string&, const IOOptions&, std::unique_ptr<rocksdb::FSDirectory>* result,
                        IODebugContext*) override {
    *result = std::make_unique<RocksDirectory>(files_);
    return IOStatus::OK();
  }

  // Unlike the other calls, this one must say NotFound and not PathNotFound.
  IOStatus FileExists(const std::string& path, const IOOptions&, IODebugContext*) override {
    return files_.size_of(file_name(path)) ? IOStatus::OK() : IOStatus::NotFound();
  }
  IOStatus GetChildren(const std::string&, const IOOptions&, std::vector<std::string>* result,
                       IODebugContext*) override {
    *result = files_.list();
    return IOStatus::OK();
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions&, uint64_t* size, IODebugContext*) override {
    const Result<uint64_t> found = files_.size_of(file_name(path));
    *size = found.value_or(0);
    return io_status(found);
  }
  IOStatus DeleteFile(const std::string& path, const IOOptions&, IODebugContext*) override {
    return io_status(files_.remove(file_name(path)));
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions&, IODebugContext*) override {
    const Result<void> renamed = files_.rename(file_name(from), file_name(to));
    return io_status(renamed ? files_.commit() : renamed);
  }
  IOStatus GetFreeSpace(const std::string&, const IOOptions&, uint64_t* bytes, IODebugContext*) override {
    // RocksDB asks while it waits for space, and only a commit frees that of removed files.
    (void)files_.commit();
    // After a failed flush it waits for the size of a whole memtable, although the flush may need far less.
    *bytes = std::max(files_.usage().available_bytes, memtable_bytes_);
    return IOStatus::OK();
  }
  IOStatus IsDirectory(const std::string& path, const IOOptions&, bool* is_directory, IODebugContext*) override {
    *is_directory = !files_.size_of(file_name(path));
    return IOStatus::OK();
  }
  IOStatus GetAbsolutePath(const std::string& path, const IOOptions&, std::string* result, IODebugContext*) override {
    *result = path;
    return IOStatus::OK();
  }
  IOStatus LockFile(const std::string&, const IOOptions&, rocksdb::FileLock** lock, IODebugContext*) override {
    *lock = &lock_;
    return IOStatus::OK();
  }
  IOStatus UnlockFile(rocksdb::FileLock*, const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus CreateDir(const std::string&, const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus CreateDirIfMissing(const std::string&, const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }

  IOStatus DeleteDir(const std::string&, const IOOptions&, IODebugContext*) override {
    return IOStatus::NotSupported("DeleteDir");
  }
  IOStatus GetFileModificationTime(const std::string&, const IOOptions&, uint64_t*, IODebugContext*) override {
    return IOStatus::NotSupported("GetFileModificationTime");
  }
  IOStatus GetTestDirectory(const IOOptions&, std::string*, IODebugContext*) override {
    return IOStatus::NotSupported("GetTestDirectory");
  }

 private:
  template <typename Wrapper, typename Handle, typename Base>
  static IOStatus wrap(Result<std::unique_ptr<Handle>> handle, std::unique_ptr<Base>* result, auto... more) {
    if (!handle) return io_status(handle);
    *result = std::make_unique<Wrapper>(*std::move(handle), more...);
    return IOStatus::OK();
  }

  DeviceFiles& files_;
  const std::shared_ptr<CompactionWatch> watch_;
  const uint64_t memtable_bytes_;
  rocksdb::FileLock lock_;
};

}  // namespace

std::unique_ptr<rocksdb::Env> use_device_files(DeviceFiles& files, rocksdb::Options& options) {
  const auto watch = std::make_shared<CompactionWatch>(files);
  auto env = rocksdb::NewCompositeEnv(std::make_shared<RocksFileSystem>(files, watch, options.write_buffer_size));
  options.env = env.get();
  options.listeners.push_back(watch);
  return env;
}

}  // namespace cairn::kv
