// ClusterWorkload: operations of volumes (on chunks, with clones and compare-and-write), on keys and on S3 objects,
// made through any node or through the gateway. All clients share a few of each, and every call goes into a History.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "engine/placement_hash.h"
#include "scenarios/checkers/history.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

class ClusterWorkload {
 public:
  // With a window, the chunks are those of a narrow volume.
  ClusterWorkload(ClusterWorld& world, std::optional<engine::Window> window);

  std::optional<engine::Window> window() const { return window_; }
  void make_bucket();
  // Of one of the chunks that the calls go to.
  engine::GroupId any_used_group();
  // Starts so many operations, and doesn't wait for them.
  void fire(uint64_t count);
  // The same on what the group holds, through this machine.
  void fire_at(ClusterMachine& machine, engine::GroupId group);
  // The gateway writes chunks that nobody reads, until it is told that there is no space.
  void begin_filling();
  // From now on each call of the gateway must succeed within this time.
  void expect_answers_within(Duration time) { answer_time_ = time; }
  bool is_idle() const;
  void cancel();

  // With nothing broken; these must succeed.
  void reach_each_group();
  void delete_filling();
  void read_everything();
  void write_to_each_group();
  void check_histories();

 private:
  // What the operations of one history are made on.
  struct Subject {
    enum class Type : uint8_t { chunks, key, object };
    Type type = Type::chunks;
    uint32_t number = 0;
    engine::GroupId group{};
    History history{};
    std::array<std::array<uint64_t, 2>, 2> last_seen{};  // what a compare-and-write is likely to find
  };
  struct Caller {
    ClusterMachine* machine = nullptr;  // null: the gateway
    Loop* loop = nullptr;
    client::SrpcClient* client = nullptr;
    mem::Pool* pool = nullptr;
    Scope* scope = nullptr;
    object::ObjectStore* objects = nullptr;
  };
  struct Answer {
    Errc code = Errc::ok;
    uint64_t value = 0;     // of a read
    bool attempted = true;  // false: it failed before anything could take effect
  };

  engine::ChunkId cell_chunk(uint32_t subject, uint8_t chunk) const;
  engine::GroupId group_of(const Subject& subject, const control::ClusterMap& map) const;
  Caller caller_of(ClusterMachine* machine);
  Operation draw(const Subject& subject, const Caller& caller);
  Task<Errc> perform(Subject* subject, Operation operation, Caller caller, Duration timeout);
  Task<void> perform_later(Subject* subject, Caller caller);
  void must_succeed(Subject& subject, const Operation& operation);
  void record(Subject& subject, size_t number, const Operation& operation, const Answer& answer);
  Task<Answer> on_chunks(const Subject* subject, Operation operation, Caller caller, client::CallContext context);
  Task<Answer> on_key(const Subject* subject, Operation operation, Caller caller, client::CallContext context);
  Task<Answer> get_object(const Subject* subject, Caller caller, object::CallContext context);
  Task<Answer> change_object(const Subject* subject, Operation operation, Caller caller, object::CallContext context);
  uint64_t value_in(const mem::BufChain& data);
  Task<void> fill();

  ClusterWorld& world_;
  const std::optional<engine::Window> window_;
  std::deque<Subject> subjects_;
  Scope gateway_scope_;
  uint64_t last_value_ = 0;
  uint32_t large_objects_ = 0;
  uint32_t filled_chunks_ = 0;
  Duration answer_time_{};  // zero: any
};

}  // namespace cairn::scenarios
