// Delegations: one client's read delegations in one file system (RFC 8881 section 10), on leases from its leader.
//
// Invariants:
// - A file has at most one. It counts as an open for reading, since the client opens the file locally under it.
// - A delegation whose lease has ended, or that was reclaimed and so has none, is being recalled.
// - A lease goes back to the leader only after its delegation has been returned or revoked.
#pragma once

#include <cstdint>
#include <map>
#include <memory>

#include "base/metrics.h"
#include "file/leases/lease_holder.h"
#include "gateway/nfs/handle.h"
#include "gateway/nfs/v4/state/client.h"

namespace cairn::nfs::v4 {

struct DelegationMetrics {
  explicit DelegationMetrics(Registry& registry);

  Gauge& held;
  Counter& recalled;
  Counter& revoked;
};

struct Delegation {
  std::shared_ptr<State> state;
  Handle handle;
  int64_t ctime = 0;  // of the file, at the grant
  Event ended;
  bool is_recalled = false;
  bool is_ending = false;
};

class Delegations final : private file::LeaseHolder::Listener {
 public:
  static constexpr size_t kMaxDelegations = 4096;

  Delegations(file::FileClient& files, const Clock& boot_clock, DelegationMetrics& metrics,
              std::shared_ptr<Client> client, std::shared_ptr<Lease> lease, Duration lease_time);
  // Until the client's Lease has ended.
  static Task<void> run(std::shared_ptr<Delegations> self);

  // Waits a moment if the leader doesn't know this holder yet.
  Task<void> await_start(CancelToken cancel);
  // An OPEN with the claim asks for a lease, and recalls none of this client's.
  file::LeaseClaim claim() const { return holder_.claim(); }
  // After each such OPEN. True: grant() may follow at once. Otherwise no new lease is kept.
  bool accept(const file::LeaseClaim& claim, file::Reply& reply, uint64_t inode, bool wanted);
  bool has_room() const { return is_active_ && by_inode_.size() < kMaxDelegations; }
  // The file has none, and there is room. Without a lease, it is recalled from the start.
  std::shared_ptr<Delegation> grant(const Handle& handle, int64_t ctime);

  // Null: the file has none.
  std::shared_ptr<Delegation> find(file::Node node) const;
  enum class End : uint8_t { returned, revoked };
  Task<void> end(std::shared_ptr<Delegation> delegation, End how);
  // Ends when all have been returned or revoked, or with the token.
  Task<void> release_all(CancelToken cancel) override;

 private:
  Task<void> release(file::Lease lease, bool is_recall, CancelToken cancel) override;
  void start_recall(const std::shared_ptr<Delegation>& delegation, Duration limit);
  Task<void> recall(std::shared_ptr<Delegation> delegation, Time deadline);

  Loop& loop_;
  DelegationMetrics& metrics_;
  const std::shared_ptr<Client> client_;
  const std::shared_ptr<Lease> lease_;
  const Duration lease_time_;
  const Time started_;
  bool is_active_ = true;
  std::map<uint64_t, std::shared_ptr<Delegation>> by_inode_;
  file::LeaseHolder holder_;
  Scope recalls_;
};

}  // namespace cairn::nfs::v4
