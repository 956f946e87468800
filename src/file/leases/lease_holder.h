// LeaseHolder: a gateway's leases on one file system. It renews them, and returns those that the leader recalls.
//
// To get leases, put claim() into a request, and pass the reply to accept(). Invariants:
// - Its term ends before the leader's, because it counts from the moment at which it has sent the renewal.
// - A lease goes back to the leader only after the listener has released it.
// - A grant that a recall or one of the holder's own changes has overtaken is not accepted.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "file/client/file_client.h"
#include "reactor/scope.h"

namespace cairn::file {

class LeaseHolder {
 public:
  // holds() is false by the time of a call. A call begins at once, also while an earlier one for the same file runs,
  // and may name leases that the listener has never had.
  class Listener {
   public:
    // Ends all reliance on the lease, within kRecallTime. `is_recall`: another client waits.
    virtual Task<void> release(Lease lease, bool is_recall, CancelToken cancel) = 0;
    // After a change of leader, a missed renewal, or a change of unknown outcome. Others wait, for kLeaseTerm at most.
    virtual Task<void> release_all(CancelToken cancel) = 0;

   protected:
    ~Listener() = default;
  };

  // `clock` must go on while the process is stopped or the machine sleeps, as BootClock does.
  LeaseHolder(FileClient& files, const Clock& clock, Id128 file_system, LeaseKinds wanted, Listener& listener);

  void start();
  // Nothing relies on the leases any more.
  Task<void> close(client::CallContext context);

  LeaseClaim claim() const { return epoch_ == 0 ? LeaseClaim() : LeaseClaim{id_, epoch_}; }
  // Leaves in `reply.leases` the files that this holder has leases on, or that are gone, unless it has newer news of
  // them. `may_change`: the request was no mere read.
  void accept(const LeaseClaim& claim, Reply& reply, bool may_change);

  bool is_valid() const { return clock_.now() < valid_until_; }
  Duration time_left() const { return valid_until_ - clock_.now(); }
  bool holds(uint64_t inode, LeaseKinds kinds) const;
  void give_up(uint64_t inode, LeaseKinds kinds);

 private:
  struct Held {
    LeaseKinds kinds = 0;
    uint64_t sequence = 0;
  };

  bool accept_file(const LeasedFile& file, uint64_t sequence);
  void drop(Lease lease, bool is_recall);
  void drop_all();
  Task<void> release(Lease lease, bool is_recall);
  Task<void> release_all();
  LeaseRenewal renewal(LeaseRenewal::Mode mode) const;
  Task<Result<LeaseRecalls>> send(LeaseRenewal renewal);
  Task<void> run();
  Task<bool> begin_epoch();
  Task<void> renew();
  Task<void> send_returns();
  bool is_in_epoch(uint64_t epoch) const { return epoch == epoch_ && valid_until_ != Time(); }

  FileClient& files_;
  const Clock& clock_;
  const Id128 file_system_;
  const LeaseKinds wanted_;
  Listener& listener_;
  const Id128 id_;
  uint64_t leader_ = 0;
  uint64_t epoch_ = 0;  // the last that a leader has confirmed
  uint64_t proposed_epoch_ = 0;
  Time valid_until_{};  // zero between two epochs
  uint64_t last_recall_ = 0;
  uint64_t overtaken_ = 0;  // grants up to this sequence may be outdated
  std::map<uint64_t, Held> held_;
  std::vector<Lease> returns_;
  Event returns_due_;
  Event all_released_;
  Scope tasks_;
};

}  // namespace cairn::file
