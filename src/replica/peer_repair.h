// PeerRepair: fetches corrupt pages from other replicas. An equal checksum does not prove equal content, so it asks
// those that have the chunk's last change. A stale one is the last resort, but not for the pages of
// peers/stale_pages.h.
#pragma once

#include <set>
#include <vector>

#include "engine/repair_source.h"
#include "replica/group_host.h"
#include "replica/unconfirmed_repairs.h"
#include "srpc/message.h"
#include "srpc/server.h"

namespace cairn::replica {

namespace methods {

// Bytes of a chunk as this replica has them, whoever leads. Not for clients: they may be old.
struct ReplicaReadRequest {
  Le32 group;
  Id128 chunk;
  Le32 offset;
  Le32 length;
  Le64 seen;  // for a copy of the state: an entry that the replica must have applied. 0: whatever it has
  Le64 term;  // for a copy of the state: see copy_methods.h
};
struct ReplicaReadReply {
  Le64 applied;  // the group's log
  Le64 clients;  // the ClientState of this reactor
};
struct ReplicaRead {
  static constexpr srpc::MethodId kId{0x0521};
  static constexpr std::string_view kName = "replica_read";
  using Request = ReplicaReadRequest;
  using Reply = ReplicaReadReply;
};
// For a copy of the state: the reply's tail has the unit_digests() of those bytes.
struct CopyDigests : ReplicaRead {
  static constexpr srpc::MethodId kId{0x0522};
  static constexpr std::string_view kName = "copy_digests";
};

}  // namespace methods

class PeerRepair final : public engine::RepairSource {
 public:
  // The host has peers. Both outlive the source's calls.
  PeerRepair(GroupHost& host, UnconfirmedRepairs& unconfirmed) : host_(host), unconfirmed_(unconfirmed) {}
  void register_with(srpc::Server& server);

  Task<Result<mem::BufChain>> fetch(engine::ChunkId chunk, uint32_t first_page, std::vector<uint32_t> crcs,
                                    CancelToken token) override;
  Task<Result<mem::BufChain>> fetch_chunk(const engine::Shard* shard, engine::ChunkId chunk,
                                          CancelToken token) override;

 private:
  struct Best {
    mem::BufChain pages;
    size_t matches = 0;
    bool may_be_outdated = false;
    std::set<uint32_t> damaged_members{};  // current replicas that can't read the whole range
  };
  // Whether there is nothing to be gained from asking once more.
  Task<bool> ask_all(const srpc::Message<methods::ReplicaReadRequest>* request, const std::vector<uint32_t>& crcs,
                     Best* best, CancelToken token);
  // Asks the damaged members for single pages. A page that none of them has does not match its checksum.
  Task<Result<void>> ask_by_page(methods::ReplicaReadRequest range, std::vector<uint32_t> crcs, Best* best,
                                 CancelToken token);
  Task<Result<srpc::Message<methods::ReplicaReadReply>>> read(srpc::CallContext& context,
                                                              srpc::Message<methods::ReplicaReadRequest> request);
  Task<Result<mem::BufChain>> ask(engine::GroupId group, raft::MemberId member,
                                  srpc::Message<methods::ReplicaReadRequest> request, CancelToken token);

  GroupHost& host_;
  UnconfirmedRepairs& unconfirmed_;
  // Of reads that others make here for their repair. If these find spoiled pages, too, nobody asks on.
  std::vector<CancelToken> for_others_;
};

}  // namespace cairn::replica
