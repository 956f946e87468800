// KeySender: brings the remote up to date with the marked versions of one key, the oldest first.
//
// Another Cairn puts each version in its place, however often and late it arrives. Any other server makes the last
// arrival current. There, an older version that is sent late is followed by a new copy of the newest, and a recheck
// does the same for a request that lands after its timeout. Two senders may work on one key after a change of leader.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "object/replication/context.h"
#include "object/replication/marks.h"
#include "object/replication/remote_versions.h"
#include "object/replication/send/copy_finder.h"

namespace cairn::object {

struct StoredMark {
  kv::KeyValue stored{};
  ReplicationMark mark{};
};

class KeySender {
 public:
  // `link` has no client if the bucket has no rules. `group` has the marks.
  KeySender(ReplicationContext& context, const ReplicationLink& link, CopyFinder& copies, engine::GroupId group,
            std::string key)
      : context_(context), link_(link), copies_(copies), group_(group), key_(std::move(key)) {}

  // After an error the mark is still there, and the key's later versions must wait.
  Task<Result<void>> process(const StoredMark* mark);

  // Hands the key's listing from one sender to the next. None: an upload has outdated it.
  std::optional<RemoteKey> take_listing() { return has_uploaded_ ? std::nullopt : std::exchange(listed_, {}); }
  void adopt_listing(RemoteKey listed) { listed_ = std::move(listed); }

 private:
  Task<Result<void>> recheck(const StoredMark* mark, const ObjectRecord* record, const ReplicationRule* rule);
  Task<Result<void>> replicate(const ObjectRecord* record, const ReplicationRule* rule, bool may_exist);
  // With its parts, and perhaps with later edits than the record.
  Task<Result<ObjectInfo>> describe(const ObjectRecord* record);
  // Stores the count before a copy carries it, so that the copy is recognized as this bucket's.
  Task<Result<void>> raise_edits(const ObjectInfo* info, uint32_t edits);
  // These three return whether the remote needs no new copy.
  Task<Result<bool>> read_back(const ObjectInfo* info, std::vector<const RemoteVersion*> copies);
  Task<Result<bool>> update_copies(const ObjectInfo* info, VersionOrigin* origin);
  Task<Result<bool>> has_marker(const ObjectInfo* marker);
  // Before a read-back replaces these copies.
  Task<Result<void>> require_no_client_change(std::vector<const RemoteVersion*> copies);
  Task<Result<void>> require_visible(const ObjectInfo* info);
  Task<Result<void>> upload(const ObjectInfo* info, const ReplicationRule* rule, VersionOrigin origin);
  // For a key that the remote has.
  Task<Result<void>> check_nesting();
  // The newest version that is replicated, or is to be.
  Task<Result<std::optional<ObjectInfo>>> newest_replicated();
  Task<Result<void>> make_current(const ObjectInfo* newest);
  // After an upload, which hides any newer version that a pull has imported meanwhile.
  Task<Result<void>> restore_newer_than(uint64_t sequence);
  // Stores the outcome, unless the version differs from `seen` by now.
  Task<Result<void>> settle(uint64_t sequence, const ObjectRecord* seen, ReplicationState state, std::string error);

  ReplicationContext& context_;
  const ReplicationLink& link_;
  CopyFinder& copies_;
  const engine::GroupId group_;
  const std::string key_;
  std::optional<RemoteKey> listed_;          // may lack the copies that this sender has made
  std::optional<RemoteKey> before_markers_;  // listed once for all delayed markers
  std::string mark_key_;                     // of the mark at hand
  bool has_uploaded_ = false;
  bool needs_recheck_ = false;  // for the mark at hand
  bool only_checks_ = false;    // the mark at hand is a recheck or a read-back, and no change
};

// Replaces the mark, or erases it, unless it has changed.
Task<Result<void>> rewrite_mark(const Core* core, engine::GroupId group, kv::KeyValue stored,
                                std::optional<ReplicationMark> mark);

}  // namespace cairn::object
