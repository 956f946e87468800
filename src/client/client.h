// Client: routes each call to the poll group that owns the data, over SRPC, and hides what can be hidden: connections
// that come and go, servers that are busy or starting, a cluster map that has changed. What gateways and services use;
// one instance per reactor.
//
// Everything that a server refused (busy, unavailable, stale_epoch) is retried until the deadline, and so are reads
// whose connection is lost. A write (any call that changes chunks or keys) ends in one of three ways:
//
//   ok                               it took effect exactly once, at some moment of the call
//   an error, not outcome_unknown()  it took no effect, and never will
//   an error, outcome_unknown()      it took effect once, or still may, or never will
//
// In a replicated group a failover is no error. When a leader dies, goes silent or is deposed with the write in flight,
// the client asks the group what became of that attempt, and sends another one only when the first can never be
// applied. The outcome stays unknown only if the deadline passes (timed_out), the caller cancels or closes the client,
// or no replica remembers because all that had the entry were restarted since (closed). Without a quorum a call ends by
// its deadline. A write of unknown outcome may arrive late, and then lands after later writes: whoever can't bear that
// must fence its client at the servers (srpc::Server::expel).
//
// With a single replica, a lost connection leaves the outcome unknown (closed); deletes and whole clones are sent
// again, compare-and-writes too if the server wasn't restarted.
//
// chunk_zero is up to three writes: the parts of pages at its two ends, and the whole pages between them. After an
// error, some of them may have taken effect.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "base/trace.h"
#include "engine/types.h"
#include "kv/kv_machine.h"
#include "kv/ordered_store.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::control {
struct ClusterMap;
}

namespace cairn::client {

struct CallContext {
  // A call that names none gets the client's own.
  Time deadline = Time::never();
  CancelToken cancel{};
  Trace trace{};  // of the request that this is done for
  // Of a write that can't be cancelled: its host has gone or has aborted it. See block::LeasedClient.
  CancelToken abandoned{};
  // While disks refuse the call as overloaded (engine/overload.h), it may go on beyond `deadline` until this time.
  Time overload_deadline{};
  // For a write whose caller fences it. If this is set, a refusal as overloaded ends the call, so that the caller can
  // renew its fence. From this time on, so does any other refusal.
  Time retry_until = Time::never();
  // No user waits for it, so servers do not count it as a client's. The caller paces it: see Client::await_turn().
  bool background = false;

  Time last_deadline() const { return std::max(deadline, overload_deadline); }
  // For a timeout that only detects faults. One that safety depends on must lower both deadlines.
  void time_out_unless_overloaded(Time at) {
    overload_deadline = last_deadline();
    deadline = std::min(deadline, at);
  }
};

// After this error nobody knows whether a write or batch took effect or still will; after any other one it did not.
constexpr bool outcome_unknown(Errc code) {
  switch (code) {
    case Errc::ok:
    case Errc::invalid_argument:
    case Errc::not_found:
    case Errc::already_exists:
    case Errc::condition_failed:
    case Errc::no_space:
    case Errc::busy:
    case Errc::unavailable:
    case Errc::stale_epoch:
    case Errc::permission_denied:
    case Errc::unauthenticated:
    case Errc::unsupported:
    case Errc::too_large:
      return false;
    case Errc::corrupt:
    case Errc::io_error:
    case Errc::device_fenced:
    case Errc::timed_out:
    case Errc::cancelled:
    case Errc::closed:
    case Errc::protocol_error:
    case Errc::unknown:
      return true;
  }
  return true;
}

// A group's answer when the shard or device below it can't serve: missing, failed or damaged. It stays so until
// somebody does something, and other groups don't mind.
constexpr bool out_of_service(Errc code) { return code == Errc::device_fenced || code == Errc::corrupt; }

class Client {
 public:
  virtual ~Client() = default;

  // The newest one that this client has seen. Any call may replace its content.
  virtual const control::ClusterMap& map() const = 0;
  // Which group holds a chunk, and which one a bucket's index or other keyed state (`salt`: the bucket's id).
  virtual engine::GroupId group_of_chunk(engine::ChunkId chunk) const = 0;
  virtual engine::GroupId group_of_key(Id128 salt) const = 0;
  // The group of cluster-wide state: bucket names, access keys.
  virtual engine::GroupId system_group() const = 0;
  // Groups are numbered from 0, and a split or a new pool adds some at any time. Whoever looks for chunks in all groups
  // must go on until it has reached group_count() as it is then: a split moves chunks only to a higher number, and
  // chunk_list() leaves them out only once this client knows the new group.
  virtual uint32_t group_count() const = 0;
  virtual std::vector<engine::GroupId> all_groups() const = 0;
  // Whether this reactor leads the group now, and reaches it without a message.
  virtual bool is_near(engine::GroupId group) const = 0;
  // Where the group's next call would go. It is up to date after a call has succeeded.
  struct Leader {
    Id128 node;
    uint32_t reactor = 0;
  };
  virtual std::optional<Leader> presumed_leader(engine::GroupId /*group*/) { return std::nullopt; }
  // Whether a chunk that isn't there may have been lost with a device: if it can be older than `lost_chunks`, which is
  // the epoch of the map with which its group began anew (0: never).
  virtual uint64_t epoch() const = 0;
  virtual uint64_t lost_chunks(engine::GroupId group) const = 0;
  // For health: a user's request has failed because its chunk is gone, and when that last happened.
  virtual void note_lost_data() {}
  virtual std::optional<Time> lost_data_met_at() const { return std::nullopt; }
  // A recent call has waited for a busy disk that makes progress. Those who wait for what such calls hold should go on
  // waiting, for at most kLongestOverloadWait, because their own obstacle may be a fault.
  virtual bool has_met_overload() const { return false; }
  static constexpr Duration kLongestOverloadWait = seconds(600);

  // Chunks. Payload alignment as in object::Writer::write; offset a multiple of 4 KiB.
  virtual Task<Result<void>> chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                         CallContext context) = 0;
  // Bytes [offset, offset + length), cut at the chunk's end. not_found when there is no such chunk.
  virtual Task<Result<mem::BufChain>> chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                                 CallContext context) = 0;
  // A bit for each 64 KiB of the chunk, which is 0 only where they read as zeroes.
  virtual Task<Result<uint64_t>> chunk_units(engine::ChunkId /*chunk*/, CallContext /*context*/) {
    co_return UINT64_MAX;
  }
  // Any bytes, atomically; all others stay as they are.
  virtual Task<Result<void>> chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                          CallContext context) = 0;
  // The same if the chunk has `expected` there, of the data's size; what isn't there reads as zeroes. Else
  // mismatch_at() is the offset in `expected` of the first byte that differs.
  virtual Task<Result<void>> chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                                     mem::BufChain data, CallContext context) = 0;
  // Any range reads as zeroes from now on. Discarding gives space back, and leaves parts of pages as they are.
  virtual Task<Result<void>> chunk_zero(engine::ChunkId chunk, engine::Extent range, CallContext context) = 0;
  virtual Task<Result<void>> chunk_discard(engine::ChunkId chunk, engine::Extent range, CallContext context) = 0;
  // `chunk`, which doesn't exist yet, becomes what `source` is at this moment; no data moves. Both are in one group
  // (control::VersionedChunk). Errors: already_exists: it does; not_found: there is no
  // source. Either is said only when the changes of `chunk` that came before have ended.
  virtual Task<Result<void>> chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CallContext context) = 0;
  // The same of one range, in place of what `chunk` has there: whole units of 64 KiB. not_found: there is no source.
  virtual Task<Result<void>> chunk_clone_range(engine::ChunkId source, engine::ChunkId chunk, engine::Extent range,
                                               CallContext context) = 0;
  // Deleting what isn't there is ok.
  virtual Task<Result<void>> chunk_delete(engine::ChunkId chunk, CallContext context) = 0;
  // Up to `limit` ids of the group greater than `after`, ascending.
  virtual Task<Result<std::vector<engine::ChunkId>>> chunk_list(engine::GroupId group, engine::ChunkId after,
                                                                size_t limit, CallContext context) = 0;

  // Ordered map of a group; reads see every acknowledged batch. kv_batch: mismatch_at() is the number of the first
  // condition that failed (from 0). Purpose::internal is for batches that give space back: a full device
  // takes them; kv::Batch::brings_data is for the opposite. Keys are at most kMaxKeyBytes long, a batch's mutations
  // altogether kv::kMaxBatchBytes.
  static constexpr size_t kMaxKeyBytes = 1'900;
  virtual Task<Result<std::optional<std::string>>> kv_get(engine::GroupId group, std::string key,
                                                          CallContext context) = 0;
  virtual Task<Result<kv::ScanResult>> kv_scan(engine::GroupId group, kv::ScanOptions options, CallContext context) = 0;
  virtual Task<Result<void>> kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose purpose,
                                      CallContext context) = 0;

  static constexpr uint64_t kDeleteBytes = 4096;  // what the delete of a chunk counts as
  // Background work waits for this before each piece, and makes its pieces no larger than the other says. See
  // replica::BackgroundScheduler. Errors: the token's reason.
  virtual Task<Result<void>> await_turn(uint64_t /*bytes*/, CancelToken /*cancel*/) { co_return Result<void>(); }
  virtual uint32_t background_piece_bytes() { return uint32_t{1} << 20; }

  // Before the only other record of something is erased. Waits until what the group had acknowledged at `written_by`
  // would outlive the loss of its device or of its quorum: a single node's key copy has it, or each replica.
  // False: it has given up on a copy that is down or lags, at most a second after `written_by` for a replica.
  virtual Task<bool> await_copies(engine::GroupId group, Time written_by, CancelToken cancel) = 0;

  // Leases: "somebody still uses `what`", kept in memory by the group's leader until `ttl` (at most kMaxLease) has
  // passed since the last renewal; forgotten when the leader changes or restarts. Errors: busy when it keeps too many.
  static constexpr Duration kMaxLease = seconds(60);
  virtual Task<Result<void>> lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) = 0;
  struct LeaseCheck {
    std::vector<bool> held;  // for each that was asked for
    Duration memory{};       // for how long this leader has been taking leases: older ones it can't know
  };
  virtual Task<Result<LeaseCheck>> lease_check(engine::GroupId group, std::vector<Id128> what, CallContext context) = 0;
};

}  // namespace cairn::client
