// What the operations share: reading and storing an inode, changing its attributes, and the end of its life.
#pragma once

#include <cstdint>

#include "file/leader/transaction.h"

namespace cairn::file {

// A chunk that a gateway may still be writing is deleted after this time.
inline constexpr Duration kDeleteDelay = kChunkWriteTime + seconds(2);

struct File {
  Node node;
  Inode inode;

  Attributes& attributes() { return inode.attributes; }
  const Attributes& attributes() const { return inode.attributes; }
};

// Errors: stale, also for an unlinked file unless the caller is trusted or sees such files.
FsResult<File> load_file(Transaction& transaction, Node node, const Caller& caller);
// The same. Errors also: read_only, in a snapshot.
FsResult<File> load_to_change(Transaction& transaction, Node node, const Caller& caller);
void save(Transaction& transaction, const File& file);

FsResult<Xattrs> find_xattrs(Transaction& transaction, const File& file);
// Doesn't save the inode.
void store_xattrs(Transaction& transaction, File& file, const Xattrs& xattrs);

void touch_ctime(const Transaction& transaction, File& file);
void touch_mtime(const Transaction& transaction, File& file);
// Before a snapshot is made or removed.
FsResult<void> touch_snapshots_directory(Transaction& transaction);
// For a change of a file's content: the times, and the set-id bits.
void note_modification(const Transaction& transaction, File& file, const Caller& caller);
// Errors: is_directory, invalid.
FsResult<void> require_regular(const File& file);
// A file's owner may always use it, because NFS can't tell whether it was opened before its mode was changed.
FsResult<void> require_data_access(const File& file, const Caller& caller, uint32_t wanted);
// Checks the caller's right to each change. Doesn't save.
FsResult<void> change_attributes(Transaction& transaction, File& file, const Caller& caller,
                                 const AttributeChanges& changes);

// Stores a mapping, and counts the change of its space since `allocated_before`.
void save_mapping(Transaction& transaction, File& file, uint64_t index, const Mapping& mapping,
                  uint64_t allocated_before);
FsResult<void> drop_mapping(Transaction& transaction, File& file, uint64_t index);
// If the file still has that chunk at this offset.
FsResult<void> freeze_chunk(Transaction& transaction, uint64_t inode, uint64_t offset, Id128 chunk);
// The file no longer uses the mapping's chunk. A snapshot still may.
void retire_chunk(Transaction& transaction, const File& file, const Mapping& mapping);

// A name of the file has been removed. Saves or destroys it.
FsResult<void> remove_link(Transaction& transaction, File& file);
// It has no links and is not open. If Inode::cut is set afterwards, a job has to finish this.
FsResult<void> destroy(Transaction& transaction, File& file);

}  // namespace cairn::file
