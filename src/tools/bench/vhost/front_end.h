// VhostFrontEnd: the control connection to any vhost-user-blk back end, as a hypervisor has it.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "base/fd.h"
#include "base/status.h"
#include "gateway/vhost/protocol.h"

namespace cairn::bench {

class VhostFrontEnd {
 public:
  struct DiskInfo {
    uint64_t bytes = 0;
    uint32_t block_bytes = 0;
    uint64_t queues_max = 1;
    bool read_only = false;
  };

  // Negotiates the features, and reads the disk's configuration.
  static Result<VhostFrontEnd> connect(const std::string& path);

  const DiskInfo& disk() const { return disk_; }
  int socket() const { return socket_.get(); }

  // All addresses are offsets in this file from then on.
  Result<void> share_memory(int file, uint64_t bytes);
  Result<void> start_queue(const vhost::VringAddresses& addresses, uint32_t size, int kick, int call);
  // Returns when the back end has handled all earlier messages.
  Result<void> synchronize();

 private:
  Result<void> negotiate();
  Result<void> send_bytes(vhost::Request request, std::span<const std::byte> payload, int fd);
  template <typename T>
  Result<void> send(vhost::Request request, const T& payload, int fd = -1);
  template <typename T>
  Result<T> receive(vhost::Request request);
  Result<uint64_t> get(vhost::Request request);

  Fd socket_;
  DiskInfo disk_;
};

}  // namespace cairn::bench
