// Lease: what one client has open in one file system, and the session under which that file system's leader knows it.
//
// The gateway renews the session for as long as the client renews its own lease. If the gateway dies, the leader keeps
// the session for another lease and a half, in which the client can reclaim its state through any gateway. A client
// that has had no export for a lease's time loses its state, since it can't release it.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "file/client/file_client.h"
#include "reactor/address.h"

namespace cairn::nfs::v4 {

class Delegations;
class Lease;

// What a stateid stands for: one owner's open of a file, one owner's locks under such an open, or a delegation.
struct State {
  uint64_t number = 0;
  uint32_t sequence = 0;
  uint64_t owner = 0;  // a hash
  std::shared_ptr<Lease> lease{};
  file::Node node{};
  std::shared_ptr<State> open{};  // null: this is an open or a delegation
  file::Share share{};            // of an open
  bool may_hold_locks = false;
  bool is_delegation = false;

  bool is_open() const { return !open && !is_delegation; }
  // After each change. Zero is left out, since it stands for the newest.
  void advance() { sequence = sequence == UINT32_MAX ? 1 : sequence + 1; }
};

class Lease : public std::enable_shared_from_this<Lease> {
 public:
  struct OpenFile {
    std::vector<State*> states;        // Invariant: the client has each of them
    std::list<file::Share> in_flight;  // of OPENs that the leader has not granted yet

    file::Share granted() const;
    file::Share granted_or_in_flight() const;
  };
  enum class Phase : uint8_t {
    active,
    released,   // its session ends, with its locks
    abandoned,  // its session stays, to be reclaimed or to expire
    lost,       // the leader has ended its session
  };

  Lease(file::FileClient& files, Id128 file_system, const Address& peer, file::Claimant claimant, Duration lease_time);

  Id128 file_system() const { return file_system_; }
  Id128 session() const { return session_; }
  Phase phase() const { return phase_; }
  void end(Phase how);
  Event::Awaiter await_end() { return ended_.wait(); }
  // Until it has ended. It releases itself when no file has been open for a lease's time.
  static Task<void> renew_regularly(std::shared_ptr<Lease> self, CancelToken cancel);

  // Before the first OPEN; any number of times.
  Task<file::Status> begin(bool ends_reclaim, client::CallContext context);
  Task<void> end_reclaim(client::CallContext context);

  // Invariant: each has a state or an OPEN in flight, but for the time between a change and its announce().
  std::map<file::Node, OpenFile> open_files;
  std::weak_ptr<Delegations> delegations;  // from the first OPEN that asks for one
  // Tells the leader that the file is used less than before, or not at all.
  Task<void> announce(file::Node node, client::CallContext context);
  file::Hold next_hold() { return {session_, ++sequence_}; }
  // Needs no export: it only gives up what the client has.
  Task<file::Reply> call(file::Node node, file::Operation operation, client::CallContext context,
                         uint64_t exports_revision = 0);

 private:
  Task<void> renew(client::CallContext context);
  Task<void> check_export(client::CallContext context);

  file::FileClient& files_;
  const Id128 file_system_;
  const Address peer_;
  const file::Claimant claimant_;
  const Duration lease_time_;
  const Id128 session_;
  uint64_t sequence_ = 0;
  uint64_t exports_revision_ = 0;   // as of check_export()
  std::optional<Time> revoked_at_;  // none: the peer has an export
  bool begun_ = false;
  bool must_end_reclaim_ = false;
  Phase phase_ = Phase::active;
  Event ended_;
};

}  // namespace cairn::nfs::v4
