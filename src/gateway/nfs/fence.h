// Fence: closes the connections whose clients may have moved to another node, with the calls that they still have.
//
// Such a client has sent those calls again there, and has gone on. Running an old REMOVE or RENAME now would destroy
// what it has done since. A client moves when its address has left this machine, which may also have happened unseen
// while this reactor was stalled.
#pragma once

#include <functional>
#include <set>

#include "gateway/nfs/rpc.h"
#include "reactor/scope.h"

namespace cairn::nfs {

// Whether the address is none of this machine's any more.
bool has_left(Address address);

class Fence {
 public:
  // Below the time after which another node takes a floating address.
  static constexpr Duration kMaxStall = seconds(3);

  // A connection, while it is open.
  class Guarded {
   public:
    Guarded(Fence& fence, const Address& local, std::function<void()> close);
    Guarded(const Guarded&) = delete;
    Guarded& operator=(const Guarded&) = delete;
    ~Guarded() { fence_.connections_.erase(this); }

   private:
    friend class Fence;
    Fence& fence_;
    Address local_;
    std::function<void()> close_;
  };

  // `on_address_left` is called after that address's connections have been closed.
  Fence(Loop& loop, std::function<void(const Host&)> on_address_left)
      : loop_(loop), on_address_left_(std::move(on_address_left)), scope_(loop) {}
  Task<void> stop() { return scope_.close(); }

  // Before each call runs.
  void check_for_stall();
  // Whether a connection that has just been accepted has waited for as long as a stall.
  static bool is_outdated(int socket);

 private:
  Task<void> watch();
  void check_addresses();

  Loop& loop_;
  std::function<void(const Host&)> on_address_left_;
  std::set<Guarded*> connections_;
  std::set<Host> missing_;  // at the last check
  Time awake_;
  Scope scope_;
};

}  // namespace cairn::nfs
