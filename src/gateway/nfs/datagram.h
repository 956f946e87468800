// DatagramSocket: a UDP socket on a reactor, for the lock protocols and the port mapper.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/fd.h"
#include "reactor/address.h"
#include "reactor/fd_watch.h"

namespace cairn::nfs {

struct Datagram {
  std::string bytes;
  Address peer;
  Address local;  // to which it was sent
};

class DatagramSocket {
 public:
  // With a valid `peer` it hears only that one. It fails if `at` is not an address of this machine.
  static Result<std::unique_ptr<DatagramSocket>> open(Reactor& reactor, const Address& at, const Address& peer = {});
  DatagramSocket(Reactor& reactor, Fd socket, const Address& at);

  // One at a time. A datagram above kMaxHeadBytes is cut short. It also fails if the peer's port is closed.
  Task<Result<Datagram>> receive(CancelToken cancel);
  // A failure is like a loss on the network.
  void send(std::string_view bytes, const Address& from, const Address& to);

 private:
  Fd socket_;
  Address at_;
  FdWatch watch_;
};

}  // namespace cairn::nfs
