// MirroredStore: a store whose content is copied to a second one while it is in use, and which can then switch to that
// one. It moves a shard's metadata to its device, and keeps a copy of a device's keys in the data directory.
//
//   start() ──► copy_some() ... ──► in_sync() ──► require_mirror() ──► flush() ──► promote()
//                                                                              ▲
//                        the owner records durably that the mirror is the store ┘
//
// From start() on, writes and flushes go to both stores, and copy_some() fixes what differs, one page at a time. So a
// copy that was interrupted resumes without writing again what the mirror has.
//
// Invariant: the mirror gets exactly the writes that the primary has accepted, in the same order.
// Invariant: once flush() has returned after require_mirror(), either store is valid after a crash.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kv/ordered_store.h"
#include "reactor/loop.h"

namespace cairn::kv {

class MirroredStore final : public OrderedStore {
 public:
  // For a key that is not mirrored, the end of its range of such keys; otherwise empty.
  using Exclusion = std::string (*)(std::string_view key);

  // The stores outlive it. Only a `temporary` primary can be replaced by promote().
  MirroredStore(Loop& loop, OrderedStore& primary, bool temporary)
      : loop_(loop), primary_(&primary), temporary_(temporary) {}

  Result<void> write(std::span<const Mutation> mutations) override;
  Task<Result<std::optional<std::string>>> get(std::string_view key) override;
  Task<Result<ScanResult>> scan(ScanOptions options) override;
  Task<Result<void>> flush() override;
  Task<uint64_t> approximate_bytes(std::string begin, std::string end) override {
    return primary_->approximate_bytes(std::move(begin), std::move(end));
  }
  bool nearly_full() const override { return primary_->nearly_full(); }
  bool full() const override { return primary_->full(); }

  // The rest is called by one owner, one call at a time.

  // `exclusion` may be null.
  void start(OrderedStore& mirror, Exclusion exclusion);
  // Not once the owner has begun to record the switch. An error of a mirror that isn't required also stops it.
  void stop(Error why);
  bool mirroring() const { return mirror_ != nullptr; }
  bool in_sync() const { return mirroring() && !cursor_; }
  // Errors: those of both stores; why it has stopped.
  Task<Result<void>> copy_some();
  // About how much of the primary is not compared yet.
  Task<uint64_t> bytes_to_copy();

  // Once it is in sync: from now on an error of the mirror is an error of this store. Errors: why it has stopped.
  Result<void> require_mirror();
  // The mirror becomes the primary. When it returns ok, nothing uses the old primary.
  Task<Result<void>> promote();

 private:
  struct Page {
    std::vector<Mutation> fixes;
    std::optional<std::string> next;  // none: it was the last one
  };
  Task<Result<Page>> compare_page(OrderedStore* mirror, std::string begin);
  Task<Result<void>> apply_fixes(std::vector<Mutation> fixes);
  Result<void> write_backlog();
  Task<Result<void>> drain_backlog();
  Task<Result<void>> flush_mirror(OrderedStore* mirror);
  Result<void> on_mirror_error(Error error);
  Task<Result<std::optional<std::string>>> counted_get(std::string_view key);
  Task<Result<ScanResult>> counted_scan(ScanOptions options);

  Loop& loop_;
  OrderedStore* primary_;
  bool temporary_;
  uint64_t temporary_reads_ = 0;  // in flight
  OrderedStore* mirror_ = nullptr;
  Exclusion exclusion_ = nullptr;
  bool required_ = false;
  Error stopped_{Errc::closed, "the copy has not been started"};
  // The one write that the mirror has refused. No other is accepted before it.
  std::vector<Mutation> backlog_;
  uint64_t accepted_backlogs_ = 0;
  uint64_t mirror_writes_ = 0;
  uint64_t flushed_mirror_writes_ = 0;
  std::optional<std::string> cursor_;  // keys from here on may differ
  // Written while a page is being compared: the mirror has their new values, which the page must not undo.
  std::optional<std::set<std::string, std::less<>>> touched_;
};

}  // namespace cairn::kv
