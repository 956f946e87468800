// NvmeTarget: a controller of one's own at a target, and a load on one of its namespaces, by one thread
// that polls.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "reactor/address.h"
#include "tools/bench/measured.h"
#include "tools/bench/nvme_connection.h"

namespace cairn::bench {

class NvmeTarget {
 public:
  struct Name {
    Address address;
    std::string subsystem;
    std::string host;
    uint32_t namespace_id = 1;
  };
  static Result<NvmeTarget> open(Name name);

  uint64_t bytes() const { return bytes_; }
  uint32_t block_bytes() const { return block_; }

  // Whether the target takes this load, by what it has told. Errors: invalid_argument, with the limit and the cure.
  Result<void> check(const Workload& workload) const;
  // Once. Any command that fails ends it: a fast error is no result.
  Result<Measured> run(const Workload& workload);

 private:
  NvmeTarget(Name name, NvmeConnection admin) : name_(std::move(name)), admin_(std::move(admin)) {}
  Result<void> read_capabilities();
  Result<void> enable();
  Result<void> identify();
  Result<std::vector<uint8_t>> find_near(std::span<NvmeConnection> queues, uint64_t span) const;

  Name name_;
  NvmeConnection admin_;
  uint16_t controller_ = 0;
  uint64_t bytes_ = 0;
  uint32_t block_ = 0;
  uint64_t stripe_bytes_ = 0;                 // 0: not a Cairn, for which alone we know what its own commands mean
  uint32_t capsule_data_ = 0;                 // what a write can bring along
  uint32_t queue_depth_max_ = 0;              // CAP.MQES: one less than a queue's entries, of which one stays empty
  uint32_t page_shift_ = 0;                   // CAP.MPSMIN, the unit of MDTS
  uint64_t transfer_bytes_max_ = UINT64_MAX;  // MDTS
};

}  // namespace cairn::bench
