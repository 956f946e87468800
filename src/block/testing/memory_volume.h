// MemoryVolume and MemoryExports: volumes in plain memory, for tests of gateways.
//
// Fault model. Every call takes a random time before and after its effect, so that calls side by side take effect in
// any order; fail_next() answers the next call with an error, without effect. Nothing is lost otherwise.
//
// Deterministic: time and chance come from the loop.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "block/exports.h"
#include "block/volumes/gate.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::block {

class MemoryExports;

class MemoryVolume final : public Volume {
 public:
  struct Options {
    Duration latency_max = microseconds(50);
  };
  MemoryVolume(Loop& loop, mem::Pool& pool, VolumeInfo info, Options options);
  MemoryVolume(Loop& loop, mem::Pool& pool, VolumeInfo info) : MemoryVolume(loop, pool, std::move(info), Options{}) {}

  void set_latency_max(Duration latency) { options_.latency_max = latency; }
  void fail_next(Error error) { next_error_ = std::move(error); }
  // As if a change were under way, until go_on().
  void hang() { hanging_.emplace(changes_); }
  void go_on() { hanging_.reset(); }
  // Changes wait, as during a snapshot, until resume().
  void pause() { changes_.hold(); }
  void resume() { changes_.open(); }
  // Followed by MemoryExports::tell_changed().
  void resize(uint64_t bytes);
  std::vector<std::byte>& bytes() { return bytes_; }

  const VolumeInfo& info() const override { return info_; }
  bool is_near(uint64_t) const override { return true; }
  void make_narrow(WindowKey window, std::vector<uint32_t> reactors = {}) {
    window_ = window;
    reactors_ = std::move(reactors);
  }
  std::optional<WindowKey> window() const override { return window_; }
  std::optional<uint32_t> leading_reactor(uint32_t spread) const override {
    return reactors_.empty() ? std::nullopt : std::optional(reactors_[spread % reactors_.size()]);
  }
  // One turn is given by each allow(); there are as many as anybody wants until limit().
  void limit() { turns_.emplace(loop_, 0); }
  void allow() { turns_->give(); }
  bool try_turn(uint64_t) override { return !turns_ || turns_->try_take(); }
  Task<Result<void>> wait_for_turn(uint64_t, CancelToken cancel) override {
    co_return co_await turns_->take(1, cancel);
  }
  Task<Result<mem::BufChain>> read(uint64_t offset, uint32_t length, CallContext context) override;
  Task<Result<void>> write(uint64_t offset, mem::BufChain data, CallContext context) override;
  Task<Result<void>> compare_and_write(uint64_t offset, mem::BufChain expected, mem::BufChain data,
                                       CallContext context) override;
  Task<Result<void>> zero(Range range, CallContext context) override;
  Task<Result<void>> discard(Range range, CallContext context) override;
  Task<Result<void>> clone_from(Volume*, Range, CallContext) override { co_return Error(Errc::unsupported); }
  // By 4 KiB pages that hold anything but zeroes.
  Task<Result<std::vector<Range>>> mapped(Range range, CallContext context) override;
  const ReservationState& reservations() const override { return reservations_; }
  Task<Result<void>> reserve(ReservationCommand command, CallContext context) override;

 private:
  friend class MemoryExports;

  Task<Result<void>> begin(Range range, CallContext context);
  Task<Result<void>> begin_change(Gate::Pass* pass, Range range, CallContext context);
  Task<void> take_time();

  Loop& loop_;
  mem::Pool& pool_;
  VolumeInfo info_;
  Options options_;
  std::optional<WindowKey> window_;
  std::vector<uint32_t> reactors_;
  std::vector<std::byte> bytes_;
  ReservationState reservations_;
  Gate changes_{loop_};
  std::optional<Gate::Pass> hanging_;
  Semaphore reserving_{loop_, 1};
  std::optional<Error> next_error_;
  std::optional<Semaphore> turns_;
  MemoryExports* exports_ = nullptr;
};

class MemoryExports final : public Exports {
 public:
  // Replaces or adds a target, and tells.
  void set(Target target);
  void erase(std::string_view name);
  void tell_changed();

  // Of gateway 1 alone, at first.
  const Paths& paths() const override { return paths_; }
  void set_paths(Paths paths) {
    paths_ = std::move(paths);
    for (Exports::Listener* listener : listeners_) listener->paths_changed();
  }
  bool is_current() const override { return is_current_; }
  void set_current(bool is_current) { is_current_ = is_current; }
  const Targets& targets() const override { return targets_; }
  void add(Listener& listener) override { listeners_.push_back(&listener); }
  void remove(Listener& listener) override { std::erase(listeners_, &listener); }

 private:
  friend class MemoryVolume;

  Targets targets_;
  Paths paths_{Gateway{.number = 1}};
  bool is_current_ = true;
  std::vector<Listener*> listeners_;
};

}  // namespace cairn::block
