// LeasedClient: how one reactor's volumes reach their data. On a single node it passes every call to the direct client.
// From the first set_lease() on, calls of chunks go through a client of its own, under the gateway's lease:
//
// - No call starts, and no read returns, outside the lease. Calls wait for its renewal until their deadline.
// - When the lease lapses, changes in flight are cancelled. This covers the reactor's own groups, which no server
//   guards.
// - A change with unknown outcome returns, or is repeated, only when its first attempt can't start any more: the
//   gateway has taken another name, and the lease of the old one has expired. It ends with timed_out if it isn't
//   repeated.
// - A change that is stuck when its host has gone is given up. The host repeats it on another path, and may write
//   there again.
// - A change outlasts its timeout only under overload, and while its leader knows of no other gateway's write there.
//   CallContext::retry_until brings the timeout forward, for a request that has already waited.
//
// Keys and leases of groups always go to the direct client: batches carry their own conditions.
#pragma once

#include <functional>
#include <memory>

#include "client/srpc_client.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/timer.h"

namespace cairn::block {

struct DataLease {
  Id128 name{};          // srpc::leased_client; zero: none
  Time until{};          // for this name
  Time earlier_until{};  // no earlier name of the gateway is served after this
};

class LeasedClient final : public client::Client {
 public:
  using CallContext = client::CallContext;

  // `direct` outlives this. `on_unknown` asks for a lease under another name than the one it is given.
  LeasedClient(client::Client& direct, const client::SrpcClient::Context& context, control::ClusterMap map,
               const srpc::KeyRing* keys, std::function<void(Id128)> on_unknown);
  // Before it is destroyed.
  Task<void> close();

  void set_map(control::ClusterMap map) { leased_.set_map(std::move(map)); }
  void set_lease(const DataLease& lease);
  // Until resume(), calls fail instead of waiting for a lease. Returns when none is left. The lease has no name.
  Task<void> abort();
  void resume() { aborting_ = false; }
  // No call is in flight.
  bool idle() const { return in_flight_ == 0; }

  const control::ClusterMap& map() const override { return direct_.map(); }
  uint32_t group_count() const override { return direct_.group_count(); }
  engine::GroupId group_of_chunk(engine::ChunkId chunk) const override { return direct_.group_of_chunk(chunk); }
  engine::GroupId group_of_key(Id128 salt) const override { return direct_.group_of_key(salt); }
  engine::GroupId system_group() const override { return direct_.system_group(); }
  std::vector<engine::GroupId> all_groups() const override { return direct_.all_groups(); }
  bool is_near(engine::GroupId group) const override { return direct_.is_near(group); }
  std::optional<Leader> presumed_leader(engine::GroupId group) override;
  Task<Result<void>> await_turn(uint64_t bytes, CancelToken cancel) override {
    return direct_.await_turn(bytes, cancel);
  }
  uint32_t background_piece_bytes() override { return direct_.background_piece_bytes(); }
  uint64_t epoch() const override { return direct_.epoch(); }
  // Only of calls under a lease, because no others ask the leader about an overdue write.
  bool has_met_overload() const override { return leased_.has_met_overload(); }
  void note_lost_data() override { direct_.note_lost_data(); }
  uint64_t lost_chunks(engine::GroupId group) const override { return direct_.lost_chunks(group); }

  Task<Result<void>> chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                 CallContext context) override;
  Task<Result<mem::BufChain>> chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                         CallContext context) override;
  Task<Result<uint64_t>> chunk_units(engine::ChunkId chunk, CallContext context) override;
  Task<Result<void>> chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                  CallContext context) override;
  Task<Result<void>> chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                             mem::BufChain data, CallContext context) override;
  Task<Result<void>> chunk_zero(engine::ChunkId chunk, engine::Extent range, CallContext context) override;
  Task<Result<void>> chunk_discard(engine::ChunkId chunk, engine::Extent range, CallContext context) override;
  Task<Result<void>> chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CallContext context) override;
  Task<Result<void>> chunk_clone_range(engine::ChunkId source, engine::ChunkId chunk, engine::Extent range,
                                       CallContext context) override;
  Task<Result<void>> chunk_delete(engine::ChunkId chunk, CallContext context) override;
  Task<Result<std::vector<engine::ChunkId>>> chunk_list(engine::GroupId group, engine::ChunkId after, size_t limit,
                                                        CallContext context) override;

  Task<Result<std::optional<std::string>>> kv_get(engine::GroupId group, std::string key,
                                                  CallContext context) override {
    return direct_.kv_get(group, std::move(key), context);
  }
  Task<Result<kv::ScanResult>> kv_scan(engine::GroupId group, kv::ScanOptions options, CallContext context) override {
    return direct_.kv_scan(group, std::move(options), context);
  }
  Task<Result<void>> kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose purpose,
                              CallContext context) override {
    return direct_.kv_batch(group, std::move(batch), purpose, context);
  }
  Task<bool> await_copies(engine::GroupId group, Time written_by, CancelToken cancel) override {
    return direct_.await_copies(group, written_by, cancel);
  }
  Task<Result<void>> lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) override {
    return direct_.lease_renew(group, what, ttl, context);
  }
  Task<Result<LeaseCheck>> lease_check(engine::GroupId group, std::vector<Id128> what, CallContext context) override {
    return direct_.lease_check(group, std::move(what), context);
  }

 private:
  class InFlight;
  class WindowShare;
  enum class Repeat : bool { no, yes };

  // The one choice between the two clients: `leased(args...)`, or `kCall(args...)` of the direct one.
  template <auto kCall, typename Leased, typename... Args>
  auto route(Leased leased, Args&&... args);
  // Routes the change `kCall(args..., context)`, which goes through change() under a lease.
  template <auto kCall, typename... Args>
  Task<Result<void>> submit(engine::ChunkId chunk, engine::Extent range, Repeat repeat, CallContext context,
                            Args&&... args);
  // `attempt` takes a CallContext and calls leased_.
  template <typename Attempt>
  Task<Result<void>> change(engine::ChunkId chunk, engine::Extent range, Attempt attempt, Repeat repeat,
                            CallContext context);
  // True if the leader knows of no other gateway's write to the range from `*checked` on, which it advances. The
  // caller must then make its attempt without suspending.
  Task<bool> check_overdue(engine::ChunkId chunk, engine::Extent range, Time* checked, CallContext context);
  template <typename T, typename Attempt>
  Task<Result<T>> read(Attempt attempt, CallContext context);

  Task<Result<std::vector<engine::ChunkId>>> list(engine::GroupId group, engine::ChunkId after, size_t limit,
                                                  CallContext context);

  bool usable() const { return loop_.now() < lease_.until && !renaming_ && !aborting_; }
  Task<Result<void>> wait_usable(CallContext context);
  // Until no node starts a call that was sent under this name.
  Task<void> fence(Id128 name);
  Task<void> rename();
  void notify();

  Loop& loop_;
  client::Client& direct_;
  client::SrpcClient leased_;
  const std::function<void(Id128)> on_unknown_;
  bool clustered_ = false;
  bool renaming_ = false;
  bool aborting_ = false;
  DataLease lease_;
  std::shared_ptr<CancelSource> lapse_;  // of the changes that began since the last lapse
  Timer expiry_;
  size_t in_flight_ = 0;
  Event changed_;  // pulsed
  Scope scope_;
};

}  // namespace cairn::block
