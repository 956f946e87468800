// Namespace: one file system on its leader, from its first request until something fails.
//
//   transaction ──▶ cache, at once ──▶ open batch ──▶ the group's log, one batch at a time ──▶ response
//
// Transactions run one after the other against the cache, so they need no latches, and all that arrive during one
// commit share the next. Invariants:
//
// - No result is returned before every batch that it depends on is committed, unless it is marked as unstable.
// - Each batch replaces the header on condition that it is the one this incarnation knows. A result that needs no batch
//   is returned only after the stored header has been checked. So a cache that another leader has outdated is never
//   believed.
// - After any failed batch the namespace has failed, and so have all requests in it. The Service makes a new one.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "file/leader/completion_log.h"
#include "file/leader/keys.h"
#include "file/leader/listing_cache.h"
#include "file/leader/missing_chunks.h"
#include "file/leader/record_store.h"
#include "file/leader/transaction.h"
#include "file/protocol.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::client {
class Client;
}

namespace cairn::file {

class Namespace : public std::enable_shared_from_this<Namespace> {
 public:
  // Shared by a reactor's namespaces, and outlives them.
  struct Context {
    Loop& loop;
    const WallClock& wall_clock;
    replica::GroupHost& host;
    client::Client& client;
    Scope& background;
    Counter& batches;
    Counter& recall_waits;
    Counter& unstable_writes;
    size_t& leases;
    CacheBudget* cache_budget = nullptr;
  };
  using Body = std::function<FsResult<void>(Transaction&)>;

  // `failed`: the one that it replaces, or null.
  Namespace(const Context& context, engine::GroupId group, Id128 id, const Namespace* failed);

  // Before anything else; any number of times.
  Task<Result<void>> open(CancelToken cancel);
  bool is_open() const { return open_; }
  // An error leaves the outcome unknown; unavailable: try again, with the same id.
  Task<Result<void>> execute(const Request& request, Reply& reply, CancelToken cancel);
  Task<Result<Status>> transact(Body body, CancelToken cancel, LeaseGrants* grants = nullptr);
  Task<Result<LeaseRecalls>> renew_leases(const LeaseRenewal& renewal, CancelToken cancel);

  void fail(const Error& why);
  bool has_failed() const { return failure_.has_value(); }
  bool exists() const { return state_.header.sequence != 0; }
  // Its group has gone back since it was made, so its cache may be ahead of the store.
  bool predates_loss() const { return loss_ != store_.last_loss(); }
  // Empty unless it has files or snapshots.
  std::string name_if_used() const {
    return state_.header.files > 1 || state_.settings.newest_snapshot() != 0 ? state_.settings.config.name : "";
  }
  const RecordStore& store() const { return store_; }
  // Frees the caches if no request has come for a while.
  void trim_if_idle();

  // For the Service: the system group's last loss when the catalog was seen to have this file system.
  std::optional<uint64_t> named_after_loss;

 private:
  friend class Worker;
  friend struct WorkerContext;

  struct Batch {
    explicit Batch(Loop& loop) : done(loop) {}
    Header header;
    std::map<std::string, std::optional<std::string>> writes;
    size_t bytes = 0;
    Transaction::Growth growth = Transaction::Growth::none;
    bool closed = false;
    Event done;
  };

  Task<Result<void>> load_state(CancelToken cancel);
  Task<Result<void>> skip_lost_numbers(CancelToken cancel);
  Task<Result<void>> load_completions(CompletionLog& log, CancelToken cancel);
  Task<Result<void>> load(std::vector<Transaction::Miss> misses, CancelToken cancel);
  FsResult<void> run(Transaction& transaction, const Request& request, Reply& reply);
  Durability durability_of(const Request& request);
  Task<Result<void>> list(const Request& request, Reply& reply, CancelToken cancel);
  Task<Result<bool>> list_live(uint64_t cookie, size_t max_entries, Reply& reply, CancelToken cancel);

  Task<Result<void>> load_lease_holders(CancelToken cancel);
  Task<Result<Status>> store_lease_holders(CancelToken cancel);
  Task<Result<void>> await_returned_lease(CancelToken cancel);

  // Returns the batch that the result depends on.
  uint64_t finish(Transaction& transaction, bool succeeded);
  Batch& open_batch();
  // Returns when that batch is committed, and this incarnation has been the leader since the call began.
  Task<Result<void>> confirm(uint64_t batch, CancelToken cancel);
  void start_commits();
  static Task<void> commit_batches(std::shared_ptr<Namespace> self);
  Task<Result<void>> commit(Batch& batch);
  Error refusal(const Error& error, CancelToken cancel);
  void wake_workers();

  const Context& context_;
  RecordStore store_;
  const uint64_t loss_;
  const std::string loss_mark_;
  uint64_t pool_loss_ = 0;        // the last loss of any group that may have its chunks
  uint64_t pool_loss_epoch_ = 0;  // of the map that says so
  bool stores_loss_ = false;      // with the next batch
  LeaderState state_;
  ListingCache listings_;
  // Apart, so that a stream of writes doesn't push the others out.
  CompletionLog completions_{keys::kCompletions, 100'000};
  CompletionLog completed_writes_{keys::kCompletedWrites, 32'768};
  Semaphore opening_;
  bool open_ = false;
  uint32_t idle_checks_ = 0;
  std::optional<Error> failure_;
  Time full_until_;  // until then, whatever needs space is refused
  // The header with which a namespace has failed for want of space. If it is still stored, no other leader has been
  // told anything, so that one's Activity goes on. Else no lease would expire while the store is full.
  std::optional<std::string> inherited_header_;
  LeaseTable::Expiries inherited_expiries_;

  std::optional<std::string> stored_header_;
  uint64_t committed_ = 0;
  uint64_t wanted_ = 0;                         // somebody waits for this batch
  uint64_t base_batch_ = 0;                     // every result depends on it: the last one that changed the settings
  uint64_t first_batch_ = 0;                    // of this incarnation
  std::deque<std::shared_ptr<Batch>> batches_;  // not committed, in order
  bool committing_ = false;
  Time awaits_flush_until_{};  // the next commit, for the rest of a client's buffered changes of a file
  Event flush_ended_{context_.loop};
  Time next_copy_wait_{};  // see Worker::await_copies
  MissingChunks missing_chunks_;

  struct WorkerState {
    bool runs = false;
    Event work;
  };
  std::array<WorkerState, 2> workers_;  // by WorkerRole
};

}  // namespace cairn::file
