// StoredVolume: the Volume whose data lies in chunks of the cluster, on one reactor.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string_view>
#include <vector>

#include "block/activity.h"
#include "block/gateways/doubts.h"
#include "block/layers/layered_data.h"
#include "block/offer_voider.h"
#include "block/volume.h"
#include "block/volumes/gate.h"
#include "block/volumes/throttle.h"
#include "block/write_order.h"
#include "client/client.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "replica/page_latches.h"

namespace cairn::block {

// Where it is decided, for all reactors, what hosts want changed in the catalog.
class CatalogKeeper {
 public:
  virtual Task<Result<void>> reserve(Id128 volume, ReservationCommand command, client::CallContext context) = 0;
  // The volume becomes one of the other's family. condition_failed: it has data or snapshots.
  virtual Task<Result<void>> join_family(Id128 volume, Id128 relative, client::CallContext context) = 0;

 protected:
  ~CatalogKeeper() = default;
};

class StoredVolume final : public Volume {
 public:
  // All outlive the volume.
  struct Context {
    Loop& loop;
    client::Client& client;
    mem::Pool& pool;
    CatalogKeeper& keeper;
    Doubts* doubts = nullptr;                                            // null: there are none, the node is here
    std::shared_ptr<WriteOrder> order = std::make_shared<WriteOrder>();  // of all reactors that serve hosts
    Id128 node{};                                                        // zero: this process stores no data
    OfferVoider* voider = nullptr;                                       // null: changes void no offers
    std::shared_ptr<LayeredData::Shared> shared = std::make_shared<LayeredData::Shared>();
    std::shared_ptr<replica::PageLatches> latches = std::make_shared<replica::PageLatches>(loop);
    std::shared_ptr<WriteOrder::RecentWrites> recent_writes = std::make_shared<WriteOrder::RecentWrites>(loop);
  };
  StoredVolume(const Context& context, VolumeInfo info, std::vector<LayerRecord> layers);

  // No call is under way from then on, and others wait, until open().
  Task<Result<void>> pause(CancelToken token) { return gate_.close(token); }
  // While paused: changes that were answered with timed_out have been made, or never will be.
  Task<Result<void>> await_overdue(Time until);
  void resume() { gate_.open(); }
  // The same without waiting: calls may still be under way.
  void hold() { gate_.hold(); }
  // While paused: calls answer unavailable, until resume().
  void bar() {
    ++revocations_;  // for those that wait for an earlier write
    gate_.bar();
  }

  // While paused, or without changing the layers.
  void set(VolumeInfo info, std::vector<LayerRecord> layers);
  void set_reservations(ReservationState state) { reservations_ = std::move(state); }
  // Calls that wait answer busy, so that their gateway checks again whether the host may use the volume.
  void note_revocation() { ++revocations_; }
  // Null: no limits.
  void set_budgets(std::shared_ptr<Budgets> budgets) { throttle_.set(std::move(budgets)); }
  // Changes answer unavailable: what they write could be lost.
  void freeze(bool frozen) { frozen_ = frozen; }
  // Everything answers not_found from now on.
  void remove();
  // On this reactor. Null: nothing.
  const Activity* activity() const { return activity_.get(); }
  void forget_activity() { activity_.reset(); }
  void forget_places() { data_.forget_places(); }
  uint32_t layer_number() const { return data_.layers().front().id.number; }

  const VolumeInfo& info() const override { return info_; }
  bool is_near(uint64_t offset) const override;
  std::optional<WindowKey> window() const override;
  std::optional<uint32_t> leading_reactor(uint32_t spread) const override;
  bool try_turn(uint64_t bytes) override { return throttle_.try_pass(bytes); }
  Task<Result<void>> wait_for_turn(uint64_t bytes, CancelToken cancel) override;
  Task<Result<mem::BufChain>> read(uint64_t offset, uint32_t length, CallContext context) override;
  Task<Result<void>> write(uint64_t offset, mem::BufChain data, CallContext context) override;
  Task<Result<void>> compare_and_write(uint64_t offset, mem::BufChain expected, mem::BufChain data,
                                       CallContext context) override;
  Task<Result<void>> zero(Range range, CallContext context) override;
  Task<Result<void>> discard(Range range, CallContext context) override;
  Task<Result<void>> clone_from(Volume* source, Range range, CallContext context) override;
  // By chunks of 4 MiB.
  Task<Result<std::vector<Range>>> mapped(Range range, CallContext context) override;
  const ReservationState& reservations() const override { return reservations_; }
  Task<Result<void>> reserve(ReservationCommand command, CallContext context) override;

  // Of one chunk.
  struct Piece {
    uint32_t chunk = 0;
    engine::Extent extent;
  };

 private:
  // One call: counts it at its end, as failed unless it was told otherwise.
  class Counted {
   public:
    Counted(StoredVolume& volume, Operation operation, uint64_t bytes)
        : volume_(volume), operation_(operation), bytes_(bytes), begun_(volume.context_.loop.now()) {}
    Counted(const Counted&) = delete;
    Counted& operator=(const Counted&) = delete;
    ~Counted() { volume_.counts().of(operation_).add(volume_.context_.loop.now() - begun_, bytes_, good_); }
    void succeeded() { good_ = true; }

   private:
    StoredVolume& volume_;
    const Operation operation_;
    const uint64_t bytes_;
    const Time begun_;
    bool good_ = false;
  };

  Activity& counts();
  // Changes that begin at the same byte take turns, or a leader could take one for the repetition of the other
  // (replica/late_writes.h).
  replica::PageLatches::Hold turn_of(Piece piece) const;
  // For a Gate::Pass or a WriteOrder::Write. The latter waits outside the gate, because the earlier write may wait at
  // the closed gate of another reactor.
  template <typename Waiter, typename... Arguments>
  Task<Result<void>> wait(Waiter* waiter, Arguments... arguments);
  Result<void> commit_to(CallContext& context) const;
  void note_outcome(uint32_t chunk, Errc code);
  // The answer to a change that failed so.
  Task<Result<void>> answer(Error error, Gate::Pass* pass);
  Result<void> check(Range range, uint64_t most) const;
  // Checks the change, and reports it to the OfferVoider.
  Result<void> begin_change(Range range, uint64_t most);
  // Of what is present in the range.
  template <typename F>
  Task<Result<void>> for_each_piece(Range range, F what, CallContext context);
  // Of the range in `count` chunks, whose numbers `chunk_at` gives. The calls begin in that order, many at a time.
  template <typename ChunkAt, typename F>
  Task<Result<void>> in_batches(Range range, size_t count, ChunkAt chunk_at, F what);
  template <typename F>
  Task<Result<void>> run_piece(Piece piece, F* what);
  using ClearPiece = Task<Result<void>> (StoredVolume::*)(Piece, CallContext);
  Task<Result<void>> clear(ClearPiece how, Range range, CallContext context);
  Task<Result<void>> zero_piece(Piece piece, CallContext context);
  Task<Result<void>> discard_piece(Piece piece, CallContext context);
  uint64_t family() const { return data_.layers().front().id.family; }
  Task<void> try_to_join(Id128 relative, CallContext context);
  Task<Result<void>> clone_piece(LayeredData* source, Piece piece, CallContext context);
  struct MappedPiece {
    Piece piece;
    uint64_t units = UINT64_MAX;  // see Client::chunk_units()
  };
  Task<Result<void>> add_piece(std::deque<MappedPiece>* found, Piece piece, CallContext context);
  Task<Result<void>> write_chunk(uint32_t chunk, uint32_t offset, mem::BufChain data, CallContext context);
  Task<Result<void>> write_to(engine::ChunkId chunk, uint32_t offset, mem::BufChain data, CallContext context);

  Context context_;
  VolumeInfo info_;
  LayeredData data_;
  Time layers_changed_at_{};
  Gate gate_;
  std::set<engine::ChunkId> overdue_;  // a change of theirs has left the gate, and may still be under way
  ReservationState reservations_;
  Throttle throttle_;
  // Most volumes aren't used on most reactors.
  std::unique_ptr<Activity> activity_;
  std::shared_ptr<OfferVoider::State> offer_state_ = std::make_shared<OfferVoider::State>();
  uint64_t revocations_ = 0;
  bool removed_ = false;
  bool frozen_ = false;
};

}  // namespace cairn::block
