// Service: the groups of one reactor as SRPC methods (methods.h).
#pragma once

#include <functional>
#include <utility>

#include "mem/pool.h"
#include "replica/group_host.h"
#include "replica/old_clients.h"
#include "replica/reads/read_service.h"
#include "replica/tagged_methods.h"
#include "replica/write_check.h"
#include "srpc/server.h"

namespace cairn::replica {

class Service {
 public:
  // The host outlives the service, the service the server.
  explicit Service(GroupHost& host) : host_(host) {}
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  // Before the server accepts anything.
  void register_with(srpc::Server& server);

  OldClients& old_clients() { return old_clients_; }
  // Asked when a change of a volume or file meets a full shard. If it returns true, the client is told to try again.
  void set_room_forecast(std::function<bool(engine::GroupId)> expects_room) { expects_room_ = std::move(expects_room); }
  bool should_wait_for_room(Le32 group, const Id128& chunk) const;

  // Tells a client with an old map the new one.
  Result<Group*> find(srpc::CallContext& context, Le32 group);
  Result<Group*> find_for_chunk(srpc::CallContext& context, Le32 group, const Id128& chunk);
  // Gives a refusal the group's leader hint.
  template <typename T>
  Result<T> hinted(Le32 group, Result<T> result) const {
    if (result.code() == Errc::unavailable) return add_hint(group, result.error());
    return result;
  }

 private:
  template <typename M>
  using Reply = Task<Result<srpc::Message<typename M::Reply>>>;
  template <typename M>
  using Request = srpc::Message<typename M::Request>;

  Reply<methods::ChunkWrite> chunk_write(srpc::CallContext& context, Request<methods::ChunkWrite> request);
  Reply<methods::ChunkRead> chunk_read(srpc::CallContext& context, Request<methods::ChunkRead> request);
  Reply<methods::ChunkDelete> chunk_delete(srpc::CallContext& context, Request<methods::ChunkDelete> request);
  Reply<methods::ChunkUnits> chunk_units(srpc::CallContext& context, Request<methods::ChunkUnits> request);
  Reply<methods::ChunkList> chunk_list(srpc::CallContext& context, Request<methods::ChunkList> request);
  Reply<methods::ChunkUpdate> chunk_update(srpc::CallContext& context, Request<methods::ChunkUpdate> request);
  Reply<methods::ChunkCompareAndWrite> chunk_compare_and_write(srpc::CallContext& context,
                                                               Request<methods::ChunkCompareAndWrite> request);
  Reply<methods::ChunkZero> chunk_zero(srpc::CallContext& context, Request<methods::ChunkZero> request);
  Reply<methods::ChunkDiscard> chunk_discard(srpc::CallContext& context, Request<methods::ChunkDiscard> request);
  Reply<methods::ChunkClone> chunk_clone(srpc::CallContext& context, Request<methods::ChunkClone> request);
  Reply<methods::ChunkCloneRange> chunk_clone_range(srpc::CallContext& context,
                                                    Request<methods::ChunkCloneRange> request);
  Reply<methods::KvGet> kv_get(srpc::CallContext& context, Request<methods::KvGet> request);
  Reply<methods::KvScan> kv_scan(srpc::CallContext& context, Request<methods::KvScan> request);
  Reply<methods::KvScan> kv_folder_scan(srpc::CallContext& context, Request<methods::KvFolderScan> request);
  Reply<methods::KvScan> run_scan(srpc::CallContext& context, methods::KvScanRequest meta, std::string bounds,
                                  kv::Delimiter delimiter);
  Reply<methods::KvBatch> kv_batch(srpc::CallContext& context, Request<methods::KvBatch> request);
  Reply<methods::LeaseRenew> lease_renew(srpc::CallContext& context, Request<methods::LeaseRenew> request);
  Reply<methods::LeaseCheck> lease_check(srpc::CallContext& context, Request<methods::LeaseCheck> request);
  Reply<methods::GroupStatusMethod> group_status(srpc::CallContext& context,
                                                 Request<methods::GroupStatusMethod> request);

  Reply<methods::ChunkChange> chunk_change(srpc::CallContext& context, Request<methods::ChunkChange> request);
  Reply<methods::KvChange> kv_change(srpc::CallContext& context, Request<methods::KvChange> request);
  Reply<methods::WriteOutcomeMethod> write_outcome(srpc::CallContext& context,
                                                   Request<methods::WriteOutcomeMethod> request);
  Reply<methods::WriteCheck> write_check(srpc::CallContext& context, Request<methods::WriteCheck> request);
  Reply<methods::GroupLeader> group_leader(srpc::CallContext& context, Request<methods::GroupLeader> request);
  Task<Result<void>> run_batch(srpc::CallContext& context, methods::KvBatchRequest meta, std::string frames,
                               WriteTag tag);

  // `tail`: see member_tail.h.
  Result<Group*> find_member(srpc::CallContext& context, Le32 group, std::string_view tail);
  Error add_hint(Le32 group, const Error& refusal) const;
  // hinted() for the change of a chunk.
  template <typename Meta>
  Result<void> change_result(const Meta& meta, Result<void> result) const {
    if (result.code() == Errc::no_space && should_wait_for_room(meta.group, meta.chunk))
      return Error(Errc::busy, "the shard is full, and data is being moved to others: try again");
    return hinted(meta.group, std::move(result));
  }
  // See LateWrites.
  Result<void> admit_write(srpc::CallContext& context, const Group& group, const Id128& chunk, uint32_t offset,
                           size_t length, uint64_t sender = 0);

  GroupHost& host_;
  OldClients old_clients_;
  std::function<bool(engine::GroupId)> expects_room_;
  ReadService reads_{host_, *this};
};

}  // namespace cairn::replica
