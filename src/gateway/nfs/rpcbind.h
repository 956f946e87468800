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
  // The machine's own lockd or statd may have an entry that we need.
  enum class Extent : uint8_t { all, without_status, without_locks };

  // `socket_path`: rpcbind's Unix socket.
  RpcbindRegistration(std::string socket_path, const Address& listener)
      : socket_path_(std::move(socket_path)), listener_(listener) {}

  // Registers what is missing. Errors: not_found (no rpcbind is there), already_exists (another NFS server is
  // registered, and stays so), io_error.
  Result<Extent> renew();
  // Takes back what points to the listener.
  void remove() const;

 private:
  struct Entry {
    uint32_t program = 0;
    uint32_t version = 0;
    std::string network;  // such as "tcp" or "udp6"
    std::string address;  // universal

    bool operator==(const Entry&) const = default;
  };
  Result<std::string> call(uint32_t procedure, const Entry& entry) const;
  Result<std::vector<Entry>> list() const;
  Entry entry(uint32_t program, uint32_t version, const char* protocol) const;
  // Adds none if another server has one of them.
  Result<void> add(const std::vector<Entry>& wanted, const std::vector<Entry>& present) const;

  std::string socket_path_;
  Address listener_;
  bool status_was_free_ = false;  // at the last renewal
};

}  // namespace cairn::nfs
