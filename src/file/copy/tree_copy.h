// TreeCopy: copies a snapshot's files into another file system, with their holes, hard links, owners, modes, times,
// extended attributes and ACLs. The snapshot never changes and each step can be repeated, so a copy may go on from any
// position that it has reached before.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "file/client/file_client.h"

namespace cairn::file {

struct CopyPosition {
  uint64_t source_directory = kRootInode;
  uint64_t directory = kRootInode;
  uint64_t cookie = 0;  // the source's entries up to this one are complete
  uint64_t offset = 0;  // in the next entry
};

class TreeCopy {
 public:
  struct Plan {
    Id128 source{};
    uint32_t snapshot = 0;
    Id128 destination{};
    // Of the destination. A new export makes all later requests fail, so that a late step can't undo a client's work.
    uint64_t exports_revision = 0;
  };

  TreeCopy(FileClient& files, const Plan& plan, CopyPosition position, client::CallContext context)
      : files_(files), plan_(plan), position_(position), context_(context) {}

  // Takes steps until the copy is complete, or `until` has passed. Returns whether it is complete.
  Task<FsResult<bool>> run(Time until);
  const CopyPosition& position() const { return position_; }

 private:
  Request of_source(uint64_t inode, Operation operation = {}) const;
  Request of_destination(Node node, Operation operation = {}) const;
  Task<FsResult<Reply>> ask(Request request);
  Task<FsResult<std::optional<Reply>>> find(Node directory, std::string name);
  Task<FsResult<Reply>> find_or_create(Node directory, op::Create wanted);
  Task<FsResult<Reply>> create_like(const DirectoryEntry& entry, Node directory, std::string name);

  Task<FsResult<void>> copy_deferred();
  Task<FsResult<void>> copy_small_file(const DirectoryEntry& entry, Node directory);

  // These return false if they have stopped at `offset`, or for a linked file at position_.offset.
  Task<FsResult<bool>> copy_file(const DirectoryEntry& entry, Node directory, uint64_t& offset);
  Task<FsResult<bool>> copy_linked_file(const DirectoryEntry& entry);
  Task<FsResult<bool>> fill(const DirectoryEntry& entry, Node copy, uint64_t& offset);
  Task<FsResult<bool>> copy_data(const DirectoryEntry& entry, Node copy, uint64_t& offset);
  Task<FsResult<void>> copy_metadata(uint64_t source, Node copy);

  Task<FsResult<void>> enter(const DirectoryEntry& entry);
  Task<FsResult<void>> leave();
  Task<FsResult<CopyPosition>> find_position_in_parent();
  std::string staging_name() const;
  Task<FsResult<void>> remove_staging();

  FileClient& files_;
  Plan plan_;
  CopyPosition position_;
  client::CallContext context_;
  Time until_ = Time::never();
  std::deque<DirectoryEntry> entries_;  // that follow position_
  std::vector<CopyPosition> parents_;   // only those that this object has descended from
  // position_ has passed these, so run() completes them before it returns.
  std::vector<std::pair<DirectoryEntry, Node>> small_files_;  // each with the copy's directory
  std::vector<CopyPosition> left_directories_;                // their metadata follows their files
};

}  // namespace cairn::file
