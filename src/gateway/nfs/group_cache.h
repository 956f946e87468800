// GroupCache: the groups of users by this machine's name service and by the cluster, since AUTH_SYS carries only 16.
//
// A lookup may block for long, and can't be cancelled. So it runs on a thread of the cache's own, and callers poll for
// its result until their deadline. Invariants:
//
// - There are at most kMaxUsers entries, and at most one lookup for each.
// - An entry whose lookup is in flight is not removed. Its result belongs to that thread until `done` is set.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/log_gate.h"
#include "client/client.h"
#include "file/status.h"
#include "reactor/offload.h"

namespace cairn::nfs {

class GroupCache {
 public:
  using Groups = std::vector<uint32_t>;
  using Source = std::function<Task<Result<Groups>>(uint32_t uid, client::CallContext)>;

  static constexpr size_t kMaxUsers = 4096;
  static constexpr int kMaxGroups = 1024;

  GroupCache(Loop& loop, Source of_cluster) : loop_(loop), of_cluster_(std::move(of_cluster)) {}
  // Waits for the lookups that have begun.
  ~GroupCache() { stopping_ = true; }

  // Null: ask load(). Valid until the next call.
  const Groups* find(uint32_t uid) const;
  // An unknown user has none. Errors: unavailable; access_denied, for a user in more than kMaxGroups.
  Task<file::FsResult<Groups>> load(uint32_t uid, client::CallContext context);
  // The next use of each user makes a new lookup.
  void expire();

 private:
  struct Entry : OffloadPool::Job {
    Entry(const GroupCache& owner, uint32_t user) : Job(&look_up), cache(owner), uid(user) {}
    static void look_up(Job& job);

    const GroupCache& cache;
    const uint32_t uid;
    Time expires{};
    std::atomic<bool> done = true;  // cairn-allow(lock): offload() would hold a caller beyond its deadline
    Result<Groups> groups;
    bool complete = false;  // `groups` includes the cluster's
  };

  // Starts a lookup unless the entry is current. Null: all entries have a lookup in flight.
  Entry* refresh(uint32_t uid);
  Task<file::FsResult<Groups>> add_cluster_groups(uint32_t uid, Groups groups, Time expires,
                                                  client::CallContext context);
  file::Status refuse(uint32_t uid, const Error& why);

  Loop& loop_;
  const Source of_cluster_;
  LogGate failures_;
  std::atomic<bool> stopping_ = false;  // cairn-allow(lock): the threads skip the queued lookups
  std::unordered_map<uint32_t, Entry> entries_;
  std::optional<OffloadPool> threads_;  // from the first lookup on; they end before the entries
};

}  // namespace cairn::nfs
