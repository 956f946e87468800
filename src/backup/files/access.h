// FileAccess: a job's requests to one file system, as root. Its errors are meant for people.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "backup/tree/tree.h"
#include "file/client/file_client.h"

namespace cairn::backup::files {

// The leader commits concurrent requests in one batch.
inline constexpr size_t kParallelRequests = 64;

// What an import needs of a file system.
class ImportTarget {
 public:
  struct WriteOptions {
    std::optional<file::Node> file{};  // none: the inode that each key names
    bool overwrites = false;           // the files have older data, which removed and short blocks must clear
  };

  virtual ~ImportTarget() = default;
  virtual Loop& loop() = 0;
  virtual Task<Result<void>> apply(file::Node node, file::Operation operation) = 0;
  // `blocks` are ascending entries of the data section.
  virtual Task<Result<void>> write_blocks(std::span<const Entry> blocks, WriteOptions options) = 0;
};

class FileAccess final : public ImportTarget {
 public:
  FileAccess(file::FileClient& client, Id128 id, std::string name, CancelToken cancel)
      : client_(client), id_(id), name_(std::move(name)), context_{.cancel = cancel, .background = true} {}

  Loop& loop() override { return client_.loop(); }
  // The epoch of the cluster map with which the file system's pool last lost data.
  uint64_t last_loss() const;
  std::string pool() const;

  // Later requests fail with Errc::busy unless this is Config::exports_revision. 0: any.
  void require_revision(uint64_t revision) { revision_ = revision; }
  uint64_t revision() const { return revision_; }
  // Whether a request has failed for that reason since the last call.
  bool take_fenced() { return std::exchange(fenced_, false); }

  // Errors: not_found, already_exists, no_space, unavailable; condition_failed, for a held snapshot.
  Task<Result<file::Reply>> ask(file::Node node, file::Operation operation);
  Task<Result<void>> apply(file::Node node, file::Operation operation) override;
  Task<Result<file::Config>> describe();
  Task<Result<std::optional<file::Node>>> find(file::Node directory, std::string name);
  Task<Result<file::Reply>> find_or_create(file::Node directory, file::op::Create wanted);
  // Succeeds if there is no such directory.
  Task<Result<void>> remove_tree(file::Node parent, std::string name);

  Task<Result<void>> write_blocks(std::span<const Entry> blocks, WriteOptions options) override;

 private:
  // Adjacent blocks of one file.
  struct Run {
    file::Node file{};
    uint64_t offset = 0;
    size_t bytes = 0;  // 0: they are removed
    std::span<const Entry> blocks{};
  };

  file::Request request(file::Node node, file::Operation operation = {}) const;
  Result<void> check(file::Status status);
  Task<Result<void>> write_run(Run run, bool overwrites);

  file::FileClient& client_;
  Id128 id_;
  std::string name_;
  client::CallContext context_;
  uint64_t revision_ = 0;
  bool fenced_ = false;
};

}  // namespace cairn::backup::files
