// SrpcClient: the Client over SRPC channels, one to each poll group that it talks to, made when first needed. A channel
// within the own reactor passes payload by reference. Chunks of groups that this reactor leads are read and written
// without a message, unless the call is traced or has to be tried again: a message within a reactor costs as much as
// what it asks for.
//
// What is repeated, and until when: see client.h. Pauses between tries grow from 1 ms to 100 ms, or are what the server
// asks for; the call's deadline ends them.
#pragma once

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "client/backlogs.h"
#include "client/client.h"
#include "client/local_reads.h"
#include "client/routes.h"
#include "control/cluster_map.h"
#include "reactor/deadline.h"
#include "reactor/sync.h"
#include "replica/client_load.h"
#include "replica/connectors.h"
#include "replica/group.h"
#include "replica/group_host.h"
#include "replica/tagged_methods.h"
#include "srpc/channel.h"

namespace cairn::client {

class SrpcClient final : public Client {
 public:
  using Connectors = replica::Connectors;

  // All outlive the client.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    Connectors& connectors;
    Id128 client_id;
    replica::GroupHost* own_groups = nullptr;  // of this reactor
  };
  struct Options {
    Duration call_timeout = seconds(30);  // of calls that name no deadline
    // Tries of one call when its connection is lost and it may be repeated, if there is a single replica.
    uint32_t lost_tries = 4;
    const srpc::KeyRing* keys = nullptr;  // of the cluster; outlives the client
    raft::PlantedBug bug = raft::PlantedBug::none;
    std::set<Id128>* suspects = nullptr;  // outside a node: gets the nodes to which calls stall
  };

  SrpcClient(Context context, control::ClusterMap map, Options options);
  SrpcClient(Context context, control::ClusterMap map) : SrpcClient(context, std::move(map), Options{}) {}
  SrpcClient(const SrpcClient&) = delete;
  SrpcClient& operator=(const SrpcClient&) = delete;
  // Closed before.
  ~SrpcClient() override;

  // Ends what is under way with Errc::closed.
  Task<void> close();
  // After close(): goes on, under another name.
  void open_again(Id128 client_id) {
    routes_.open_again(client_id);
    ++life_;
    closing_ = false;
  }

  const control::ClusterMap& map() const override { return map_; }
  // The store in which a single node with several devices has its key copy. It outlives the client.
  void set_key_copy(kv::OrderedStore& store) { key_copy_ = &store; }
  // A newer one is taken, an older one ignored.
  void set_map(control::ClusterMap map);

  engine::GroupId group_of_chunk(engine::ChunkId chunk) const override { return map_.group_of_chunk(chunk); }
  engine::GroupId group_of_key(Id128 salt) const override { return map_.group_of_key(salt); }
  engine::GroupId system_group() const override { return control::kSystemGroup; }
  uint32_t group_count() const override { return map_.group_count(); }
  std::vector<engine::GroupId> all_groups() const override;
  bool is_near(engine::GroupId group) const override { return own_group(group, {}) != nullptr; }
  std::optional<Leader> presumed_leader(engine::GroupId group) override;
  uint64_t epoch() const override { return map_.epoch; }
  void note_lost_data() override { lost_data_met_at_ = context_.loop.now(); }
  std::optional<Time> lost_data_met_at() const override { return lost_data_met_at_; }
  uint64_t lost_chunks(engine::GroupId group) const override {
    return group.value < map_.group_count() ? map_.groups[group.value].lost_chunks : 0;
  }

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
  Task<Result<uint64_t>> chunk_units(engine::ChunkId chunk, CallContext context) override;
  Task<Result<std::vector<engine::ChunkId>>> chunk_list(engine::GroupId group, engine::ChunkId after, size_t limit,
                                                        CallContext context) override;
  Task<Result<std::optional<std::string>>> kv_get(engine::GroupId group, std::string key, CallContext context) override;
  Task<Result<kv::ScanResult>> kv_scan(engine::GroupId group, kv::ScanOptions options, CallContext context) override;
  Task<Result<void>> kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose purpose,
                              CallContext context) override;
  Task<bool> await_copies(engine::GroupId group, Time written_by, CancelToken cancel) override;
  Task<Result<void>> lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) override;
  Task<Result<LeaseCheck>> lease_check(engine::GroupId group, std::vector<Id128> what, CallContext context) override;

  // Where writes of a chunk go. While it compares equal, they reach the same leader in the same term, or are refused.
  struct Leadership {
    engine::GroupId group{};
    uint64_t epoch = 0;        // of the group's entry
    uint64_t own_term = 0;     // 0: this reactor is not the leader
    uint64_t latest_term = 0;  // that this client knows
    bool operator==(const Leadership&) const = default;
  };
  Leadership leadership_of(engine::ChunkId chunk);

  // Of no device, if there is no route.
  control::ReplicaEntry leader_place(engine::ChunkId chunk) { return leader_place_of(group_of_chunk(chunk)); }
  // See Backlogs::window_of. Null unless the place has a backlog.
  Semaphore* send_window(const control::ReplicaEntry& place) { return backlogs_.window_of(place, context_.loop); }
  void note_overload(const control::ReplicaEntry& place);
  bool has_met_overload() const override { return context_.loop.now() < overloaded_at_ + options_.call_timeout; }
  // Calls to the place's reactor wait long, and are being served.
  bool has_backlog_at(const control::ReplicaEntry& place) const {
    return backlogs_.is_moving(place, context_.loop.now());
  }

  // A method that a service of the group's leader has registered. Its request has a field `group`, which is set. It is
  // sent again when its connection is lost, so the service must recognize a repetition. Include srpc_client_call.h.
  template <srpc::Method M>
  Task<Result<srpc::Message<typename M::Reply>>> call_leader(engine::GroupId group,
                                                             srpc::Message<typename M::Request>* request,
                                                             CallContext context) {
    return call<M>(group, request, Repeat::always, context);
  }

  // One attempt at the reactor of a place, for callers with their own way to do without it. A newer map in the refusal
  // is taken. `reply_bytes`: memory for clients that is set aside first. Errors: the server's; closed, also if there is
  // no connection. Include srpc_client_call.h.
  template <srpc::Method M>
  Task<Result<srpc::Message<typename M::Reply>>> call_place(control::ReplicaEntry place,
                                                            srpc::Message<typename M::Request> request,
                                                            CallContext context, size_t reply_bytes = 0);

  // What a group's leader says about itself; without the shard's space, which is the node's to tell.
  struct GroupReport {
    bool leads = false;
    uint64_t term = 0;
    uint64_t last_index = 0;
    uint64_t applied_index = 0;
    Result<void> health;
  };
  Task<Result<GroupReport>> group_status(engine::GroupId group, CallContext context);
  // Paces the copies to this reactor by the clients of one that they read from.
  void note_source_load(uint32_t load);
  Task<Result<void>> await_turn(uint64_t bytes, CancelToken cancel) override;
  uint32_t background_piece_bytes() override;

 private:
  // What is done when a call's connection is lost: nothing; send it again; send it again if the group has a single
  // replica. All but `always` are writes.
  enum class Repeat : uint8_t { when_refused, always, if_single };
  using Change = replica::methods::ChunkChangeRequest;
  template <typename M>
  using Request = srpc::Message<typename M::Request>;
  template <typename M>
  using Reply = Task<Result<srpc::Message<typename M::Reply>>>;
  struct Metrics {
    explicit Metrics(Registry& registry);

    Counter& retries;
    Counter& map_updates;
    Counter& own_chunks;
    Counter& other_chunks;
    Counter& resolved;
    Counter& unresolved;
  };
  class Retry;
  // A call of one of the reactor's own groups: its deadline, and close() waits for it.
  class OwnCall {
   public:
    OwnCall(SrpcClient& client, const replica::Group& group, const CallContext& context);
    OwnCall(const OwnCall&) = delete;
    OwnCall& operator=(const OwnCall&) = delete;
    ~OwnCall() {
      if (--client_.own_calls_ == 0) client_.idle_.set();
    }
    CancelToken token() { return deadline_.token(); }

   private:
    SrpcClient& client_;
    Deadline deadline_;
    replica::ClientLoad::Timer timer_;
  };
  // Null: to be asked by message.
  replica::Group* own_group(engine::GroupId group, const CallContext& context) const;
  replica::Group* own_group_of(const engine::ChunkId& chunk, const CallContext& context) const {
    const bool knows_pool = control::pool_of(chunk).value < std::max<size_t>(1, map_.pools.size());
    return knows_pool ? own_group(group_of_chunk(chunk), context) : nullptr;
  }

  bool is_replicated(engine::GroupId group) const {
    const control::GroupEntry* entry = map_.find_group(group);
    return entry != nullptr && entry->replicated();
  }
  bool has_become_replicated(Errc code, const engine::ChunkId& chunk) const {
    return code == Errc::stale_epoch && is_replicated(group_of_chunk(chunk));
  }
  // The call's own, or the client's if that is earlier.
  Time deadline_of(const CallContext& context) const {
    return std::min(context.deadline, context_.loop.now() + options_.call_timeout);
  }
  // The timeout starts again with each sign of overload. Any call's counts: others wait for what that one holds.
  Time renewed(Time deadline, const CallContext& context) const {
    return std::max(deadline, std::min(context.last_deadline(), overloaded_at_ + options_.call_timeout));
  }

  // In srpc_client_call.h. The request's struct has a field `group`, which is set; and a field `tag` if there is a
  // `write`. A write without one ends with stale_epoch, and without effect, when its group is replicated.
  template <srpc::Method M>
  Reply<M> call(engine::GroupId group, Request<M>* request, Repeat repeat, CallContext context, size_t reply_bytes = 0,
                Routes::OpenWrite* write = nullptr);
  // Renews `deadline` while overloaded disks keep the memory in use. Errors: the pool's, timed_out.
  Task<Result<mem::BufChain>> reply_memory(size_t bytes, Time* deadline, CallContext context);
  // Until the target has a connection. Errors: unavailable (another replica may), the token's reason.
  Task<Result<void>> connect(srpc::Channel* channel, Time deadline, CancelToken cancel);
  Result<srpc::Channel*> channel_at(const control::ReplicaEntry& place);
  // Learns from an error of a replicated group. True: there is news, so that a retry needn't wait.
  bool note_failure(engine::GroupId group, const Routes::Target& target, const Error& error,
                    const srpc::ErrorDetail& detail);
  // Of no device, if the map has lost the target.
  control::ReplicaEntry place_of(engine::GroupId group, const Routes::Target& target) const;
  control::ReplicaEntry leader_place_of(engine::GroupId group);

  // In srpc_client_writes.cc. `attempted`: how an attempt of `write` has ended that was made without a message.
  template <srpc::Method M>
  Task<Result<void>> write_once(engine::GroupId group, Request<M> request, CallContext context,
                                Routes::OpenWrite* write, std::optional<Error> attempted);
  // `request` to a group with a single replica, `change` to a replicated one.
  template <srpc::Method M>
  Task<Result<void>> change_chunk(Request<M> request, Change change, Repeat repeat, CallContext context);
  Task<Result<replica::WriteOutcome>> resolve(engine::GroupId group, replica::WriteTag tag, CallContext context);
  Task<replica::WriteOutcome> ask_each_replica(engine::GroupId group, replica::WriteTag tag, CallContext context);
  // In srpc_client_copies.cc.
  Task<bool> flush_key_copy(Time written_by, CancelToken cancel);
  // None: it doesn't respond, or has failed.
  Task<std::optional<uint64_t>> last_index_of(engine::GroupId group, uint32_t member, CallContext context);

  // What came with stale_epoch. If that doesn't bring a newer map, one is fetched from `server` in the background.
  void take_map(const mem::BufChain& bytes, srpc::Channel* server);
  void take_map(Result<std::optional<control::ClusterMap>> map);
  Task<void> fetch_map(srpc::Channel* server);

  Context context_;
  control::ClusterMap map_;
  Options options_;
  Metrics metrics_;
  Routes routes_;
  LocalReads local_reads_{{context_.loop, context_.registry, map_, routes_, context_.connectors.own_node()}};
  std::optional<Scope> fetching_;  // of one fetch_map()
  kv::OrderedStore* key_copy_ = nullptr;
  Semaphore flushing_key_copy_{context_.loop, 1};
  std::optional<Time> lost_data_met_at_;
  Time key_copy_flushed_{};  // when the last flush began
  bool closing_ = false;
  Time overloaded_at_{INT64_MIN};
  Backlogs backlogs_{map_};
  uint64_t life_ = 0;  // grows each time that it is opened again
  size_t own_calls_ = 0;
  Event idle_;  // own_calls_ == 0
};

}  // namespace cairn::client
