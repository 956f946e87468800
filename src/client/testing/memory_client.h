// MemoryClient: a whole cluster in plain memory behind the Client interface, for tests of what stands above.
//
// Fault model. Every call takes a random time before and after its effect, so calls that run side by side take effect
// in any order. On demand: any call may be refused without effect or lose its answer after it took effect; a batch may
// take effect long after its answer; the space may run out; a bit may rot; at power_off() calls under way end with
// Errc::closed, with or without their effect, and later ones without. What was acknowledged is never lost: that is the
// business of the layers this stands for. Leases are forgotten at power_on(). Groups may be missing for a while, or
// lose their chunks, or be without a leader. A scan may return less than there is.
//
// Deterministic: time and chance come from the loop.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "client/client.h"
#include "control/cluster_map.h"
#include "mem/pool.h"
#include "reactor/loop.h"

namespace cairn::client {

class MemoryClient final : public Client {
 public:
  enum class Operation : uint8_t {
    chunk_write,  // and all others that change bytes
    chunk_read,
    chunk_clone,
    chunk_delete,
    chunk_list,
    kv_get,
    kv_scan,
    kv_batch,
    lease
  };
  enum class Fault : uint8_t {
    none,
    refuse,      // Errc::unavailable, no effect
    lose_call,   // Errc::closed, no effect
    lose_reply,  // Errc::closed, with its effect
    delay,       // Errc::timed_out; a batch takes effect just before the group's next one
    time_out,    // Errc::timed_out, no effect
  };

  struct Options {
    uint32_t groups = 16;
    Duration latency_max = microseconds(100);
    uint64_t capacity = UINT64_MAX;  // bytes of chunks, in whole pages
  };

  MemoryClient(Loop& loop, mem::Pool& pool, Options options);
  MemoryClient(Loop& loop, mem::Pool& pool) : MemoryClient(loop, pool, Options{}) {}

  const control::ClusterMap& map() const override { return map_; }
  uint32_t group_count() const override { return map_.group_count(); }
  engine::GroupId group_of_chunk(engine::ChunkId chunk) const override;
  engine::GroupId group_of_key(Id128 salt) const override;
  engine::GroupId system_group() const override { return engine::GroupId(0); }
  std::vector<engine::GroupId> all_groups() const override;
  bool is_near(engine::GroupId group) const override { return !remote_.contains(group); }
  bool has_met_overload() const override { return overloaded_; }
  uint64_t epoch() const override { return epoch_; }
  uint64_t lost_chunks(engine::GroupId group) const override { return groups_[group.value].lost_chunks; }

  Task<Result<void>> chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                 CallContext context) override;
  Task<Result<mem::BufChain>> chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                         CallContext context) override;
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
  Task<Result<std::optional<std::string>>> kv_get(engine::GroupId group, std::string key, CallContext context) override;
  Task<Result<kv::ScanResult>> kv_scan(engine::GroupId group, kv::ScanOptions options, CallContext context) override;
  Task<Result<void>> kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose purpose,
                              CallContext context) override;
  Task<bool> await_copies(engine::GroupId group, Time written_by, CancelToken cancel) override;
  Task<Result<void>> lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) override;
  Task<Result<LeaseCheck>> lease_check(engine::GroupId group, std::vector<Id128> what, CallContext context) override;

  // A map that is derived from map(): with groups split, or with more pools. Or an earlier one, to act as a client that
  // lags behind: the newer groups keep their contents.
  void set_map(control::ClusterMap map);
  void power_off() { ++power_losses_, powered_ = false; }
  void power_on();
  bool powered() const { return powered_; }
  // Asked before each call. Empty: no faults.
  void set_fault_hook(std::function<Fault(Operation)> hook) { fault_hook_ = std::move(hook); }
  void set_overloaded(bool overloaded) { overloaded_ = overloaded; }
  void set_capacity(uint64_t bytes) { options_.capacity = bytes; }
  // Batches that bring data are refused with Errc::no_space, as they are when no chunk has room.
  void set_keys_full(bool full) { keys_full_ = full; }
  // The device that holds these groups is away: every call to them is refused with Errc::device_fenced.
  void set_missing(std::set<engine::GroupId> groups) { missing_ = std::move(groups); }
  // These groups are led elsewhere: is_near() is false.
  void set_remote(std::set<engine::GroupId> groups) { remote_ = std::move(groups); }
  // These groups have no leader. A call waits for one until its deadline, kCallTimeout at most, and then ends with
  // Errc::unavailable.
  static constexpr Duration kCallTimeout = seconds(30);
  void set_leaderless(std::set<engine::GroupId> groups) { leaderless_ = std::move(groups); }
  // May change the result of each scan, as a faulty metadata store would.
  using ScanHook = std::function<void(const kv::ScanOptions&, kv::ScanResult&)>;
  void set_scan_hook(ScanHook hook) { scan_hook_ = std::move(hook); }
  // It won't come back: the groups begin anew with their keys and without their chunks.
  void lose_chunks(const std::set<engine::GroupId>& groups);
  // The group is recovered from a replica that has only these keys. Its chunks stay.
  void recover(engine::GroupId group, std::map<std::string, std::string, std::less<>> keys);
  // The same with the chunks that the replica had at save_chunks().
  void save_chunks() { saved_chunks_ = chunks_; }
  void recover_with_saved_chunks(engine::GroupId group, std::map<std::string, std::string, std::less<>> keys);
  // A replica of these groups is down, so await_copies() fails.
  void set_lagging(std::set<engine::GroupId> groups) { lagging_ = std::move(groups); }
  // Called by await_copies().
  void set_copy_hook(std::function<void(engine::GroupId)> hook) { copy_hook_ = std::move(hook); }
  // Reads of the chunk answer Errc::corrupt from now on.
  void damage(engine::ChunkId chunk) { chunks_.at(chunk).damaged = true; }

  // To look behind the interface.
  using Map = std::map<std::string, std::string, std::less<>>;
  const Map& contents(engine::GroupId group) const { return groups_[group.value].map; }
  std::vector<engine::ChunkId> chunks() const;
  uint64_t used_bytes() const { return used_; }
  uint64_t calls(Operation operation) const { return calls_[static_cast<size_t>(operation)]; }

 private:
  struct Chunk {
    std::vector<std::byte> bytes;
    bool damaged = false;
  };
  struct Group {
    Map map;
    std::map<Id128, Time> leases;
    std::vector<kv::Batch> delayed;
    uint64_t lost_chunks = 0;
  };
  // Makes the chunk at least `size` bytes long. no_space.
  Result<Chunk*> grow(engine::ChunkId chunk, size_t size);
  Task<Result<void>> change(engine::ChunkId chunk, uint32_t offset, mem::BufChain data, CallContext context);
  // Around every call's effect: before() is an error when there is to be none, after() when the answer is lost.
  struct Passage {
    uint64_t power_losses = 0;
    Fault fault = Fault::none;
  };
  Task<Result<void>> before(Operation operation, engine::GroupId group, Passage& passage, CallContext context);
  Task<Result<void>> after(Passage passage);
  Task<void> take_time();
  Task<Result<kv::ScanResult>> scan_now(engine::GroupId group, kv::ScanOptions options);
  static bool holds(const Map& map, const kv::Condition& condition);
  static Result<void> commit(Map& map, kv::Batch batch);

  Loop& loop_;
  mem::Pool& pool_;
  Options options_;
  control::ClusterMap map_;
  std::deque<Group> groups_;  // they stay in place when more are added
  std::map<engine::ChunkId, Chunk> chunks_;
  std::map<engine::ChunkId, Chunk> saved_chunks_;
  uint64_t used_ = 0;
  uint64_t epoch_ = 1;
  bool powered_ = true;
  uint64_t power_losses_ = 0;
  Time powered_since_;
  std::function<Fault(Operation)> fault_hook_;
  ScanHook scan_hook_;
  std::function<void(engine::GroupId)> copy_hook_;
  std::set<engine::GroupId> missing_;
  std::set<engine::GroupId> remote_;
  std::set<engine::GroupId> leaderless_;
  std::set<engine::GroupId> lagging_;
  bool overloaded_ = false;
  bool keys_full_ = false;
  std::array<uint64_t, 9> calls_{};
};

}  // namespace cairn::client
