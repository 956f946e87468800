// Registration with this machine's rpcbind (RFC 1833), through which clients find a port that they were not told.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "reactor/address.h"

namespace cairn::nfs {

// Its calls block for up to a second each, so they are not for a reactor.
class RpcbindRegistration {
 public:
  // `socket_path`: rpcbind's Unix socket. Errors: not_found (no rpcbind is there), already_exists (another NFS server
  // is registered, and stays so), io_error.
  Result<void> add(std::string socket_path, const Address& listener);
  // Takes back what add() has registered.
  void remove();

 private:
  struct Entry {
    uint32_t program = 0;
    uint32_t version = 0;
    std::string network;  // "tcp" or "tcp6"
    std::string address;  // universal
  };
  Result<std::string> call(uint32_t procedure, const Entry& entry) const;
  Result<void> add(Entry entry);

  std::string socket_path_;
  std::vector<Entry> added_;
};

}  // namespace cairn::nfs
