// DataSink: writes one run of data into chunks or stripes, a bounded window ahead of the caller.
//
// It may begin by holding the data back: only at its end is it known whether it is so small that it goes elsewhere
// (small_data.h). What becomes longer, or is flushed, goes into chunks like the rest.
//
// What it wrote is garbage until a record refers to it. When the sink dies before keep() or abandon(), it deletes it in
// the background, after the writes under way have ended.
#pragma once

#include <memory>
#include <optional>

#include "erasure/stripe_writer.h"
#include "object/commits/session.h"
#include "object/core.h"
#include "object/records/data_id.h"
#include "object/records/layout.h"
#include "reactor/sync.h"

namespace cairn::object {

class Spool;

class DataSink {
 public:
  // In flight at a time.
  static constexpr uint64_t kWindowBytes = 4 * uint64_t{kPieceBytes};
  enum class Corruption : bool { check, left_to_caller };

  // `context.cancel` outlives the sink. Data of up to `hold_bytes` is held back.
  DataSink(Core& core, Session& session, DataId id, CallContext context, size_t hold_bytes = 0);
  DataSink(const DataSink&) = delete;
  DataSink& operator=(const DataSink&) = delete;
  ~DataSink();

  // Before the first write: the data goes to this pool instead, under a new id. With a size, no more may be written.
  // False: the pool is coded and lacks positions, and nothing has changed.
  Task<Result<bool>> move_to(control::PoolId pool, std::optional<uint64_t> size, erasure::Durability durability);
  // See Writer::write.
  Task<Result<void>> write(mem::BufChain data);
  // See Writer::pause. Coded data goes to a Spool until its stripe is complete.
  Task<Result<void>> pause();
  uint64_t reserved_bytes() const { return state_->stripes ? state_->stripes->reserved_bytes() : 0; }
  // Everything that was written is durable, in chunks. May be repeated. Errors also: unavailable, if a group of the
  // data has had a loss since the first write, or its pool has been removed, or known corruption makes it unreadable.
  Task<Result<void>> flush(Corruption corruption = Corruption::check);
  // What is held back: all that was written, or nothing.
  const mem::BufChain& held() const { return held_; }

  DataRef data() const;
  // A record refers to the data now.
  void keep();
  // Nobody knows whether one does: the data stays, and a sweep will decide.
  void abandon();
  // Deletes it now. Nothing may be written afterwards.
  Task<void> discard();

 private:
  // Shared with the writes under way.
  struct State {
    State(Core& c, Session& s, DataId data_id) : core(c), session(s), window(c.loop, kWindowBytes) { set_id(data_id); }
    void set_id(DataId data_id) {
      id = data_id;
      hold.emplace(session.settled_data(id), id);
    }
    Core& core;
    Session& session;
    DataId id;
    std::optional<SettledData::Hold> hold;
    uint64_t size = 0;                    // on its way into chunks, or there
    std::optional<uint64_t> first_epoch;  // of the cluster map at the first write
    std::optional<Time> unchecked_since;  // the first write, or the last check for corruption
    Semaphore window;
    std::optional<Error> error;                      // the first
    std::unique_ptr<erasure::StripeWriter> stripes;  // null: the pool is replicated
  };
  Task<Result<void>> send(mem::BufChain data);
  Task<Result<void>> send_coded(mem::BufChain data);
  Task<Result<void>> resume();
  Result<void> check_still_stored() const;
  Task<Result<void>> check_corruption();
  static Task<void> write_piece(std::shared_ptr<State> state, Piece piece, mem::BufChain data, Time deadline,
                                bool background);
  static Task<void> delete_all(std::shared_ptr<State> state);

  std::shared_ptr<State> state_;  // null: nothing to clean up
  CallContext context_;
  size_t hold_bytes_;
  mem::BufChain held_;
  control::PoolId index_pool_;
  uint64_t spooled_bytes_ = 0;    // new ones, which State::size lacks
  std::unique_ptr<Spool> spool_;  // while paused
};

// Deletes all chunks or stripes of the data. Errors: of the first that could not be.
Task<Result<void>> delete_chunks(const Base& base, DataRef data);

}  // namespace cairn::object
