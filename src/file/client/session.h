// Session: a gateway's lease on one file system, under which it keeps files open and holds byte-range locks.
//
// If it can't reach the leader for a whole lease, it loses both. It then begins anew under another id.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>

#include "file/client/file_client.h"
#include "reactor/scope.h"

namespace cairn::file {

class Session {
 public:
  // `on_expired` is called when the locks have been lost.
  Session(FileClient& files, Id128 file_system, uint32_t lease_seconds, std::function<void()> on_expired);

  Task<Status> begin(client::CallContext context);
  // Releases everything.
  Task<void> end(client::CallContext context);

  // For op::Open and op::Create. Opens are counted, and each is followed by one close().
  Task<Reply> open(Request request, client::CallContext context);
  Task<void> close(Node node, client::CallContext context);
  // Under a name lease. The open has to be reported before the file can lose a name. False: too many files are open.
  bool open_locally(uint64_t inode);
  Task<Status> report_open(uint64_t inode, LeaseClaim claim, client::CallContext context);
  Task<Status> report_opens(LeaseClaim claim, client::CallContext context);
  uint32_t open_count(uint64_t inode) const { return open_counts_.contains(inode) ? open_counts_.at(inode) : 0; }
  // Fills in the lock's session.
  Task<Reply> set_lock(Node node, op::SetLock operation, client::CallContext context);
  // For Request::session.
  Id128 id() const { return id_; }

 private:
  Task<Status> renew(client::CallContext context);
  Task<void> renew_regularly();
  Task<Status> replace_expired(Id128 expired, client::CallContext context);
  Hold next_hold() { return {id_, ++sequence_}; }
  Task<Reply> call(Node node, Operation operation, client::CallContext context);

  FileClient& files_;
  const Id128 file_system_;
  const uint32_t lease_seconds_;
  std::function<void()> on_expired_;
  Id128 id_;
  uint64_t sequence_ = 0;
  std::map<uint64_t, uint32_t> open_counts_;  // by inode
  // Local opens that the leader has not confirmed, with their sequences, and files of which it has never been told.
  std::map<uint64_t, uint64_t> unreported_;
  std::set<uint64_t> only_local_;
  Scope renewals_;
};

}  // namespace cairn::file
