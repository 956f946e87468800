// PartBase: what each reactor has, in a node and in a gateway process: its thread, memory, metrics and SRPC transports.
//
// Invariant: once its worker has started, only that thread uses it. Others may use worker(), index() and registry().
#pragma once

#include <memory>
#include <optional>

#include "base/rng.h"
#include "mem/home_mail.h"
#include "mem/zero_copy.h"
#include "node/machine/numa_placement.h"
#include "node/network/srpc_transports.h"
#include "reactor/worker.h"

namespace cairn::node {

// The memory and the RDMA devices that the reactors of a process share. It outlives them.
struct Platform {
  Platform(const NodeSettings& its_settings, mem::Arena memory, uint32_t reactor_count);

  const NodeSettings& settings;
  const uint32_t reactors;
  const mem::Arena arena;
  const NumaPlacement numa;
  const std::unique_ptr<srpc::rdma::ConnectionManager> connection_manager;
  const std::unique_ptr<srpc::rdma::Verbs> verbs;
  srpc::rdma::Rails rails;
};

class PartBase {
 public:
  // What may fail to be created, on the main thread.
  struct Core {
    static Result<Core> create(const Platform& platform, uint32_t index);

    uint32_t index = 0;
    std::span<std::byte> memory;
    std::unique_ptr<SystemRng> rng = std::make_unique<SystemRng>();
    std::unique_ptr<Registry> registry = std::make_unique<Registry>();
    std::unique_ptr<Reactor> reactor{};
  };

  uint32_t index() const { return core_.index; }
  Worker& worker() { return worker_; }
  Reactor& reactor() { return worker_.reactor(); }
  mem::Pool& pool() { return pool_; }
  mem::HomeMail& home_mail() { return home_mail_; }
  mem::ZeroCopy& zero_copy() { return zero_copy_; }
  Registry& registry() { return *core_.registry; }
  Rng& rng() { return *core_.rng; }
  // Null: SRPC needs no keys.
  srpc::KeyRing* key_ring() { return keys_ ? &*keys_ : nullptr; }
  SrpcTransports& transports() { return transports_; }

 protected:
  PartBase(const Platform& platform, Core core, std::optional<srpc::KeyRing> keys, Id128 node);
  ~PartBase() = default;

 private:
  Core core_;
  Worker worker_;
  mem::Pool pool_;
  mem::HomeMail home_mail_;
  mem::ZeroCopy zero_copy_;
  std::optional<srpc::KeyRing> keys_;
  SrpcTransports transports_;
};

}  // namespace cairn::node
