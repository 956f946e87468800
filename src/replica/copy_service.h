// CopyService: what the leader of a group does for a replica that copies the state (catch_up.h).
#pragma once

#include <map>
#include <set>
#include <string>

#include "replica/copy_methods.h"
#include "replica/group_host.h"
#include "srpc/server.h"

namespace cairn::replica {

class CopyService {
 public:
  // Outlives the server's calls.
  explicit CopyService(GroupHost& host) : host_(host) {}
  void register_with(srpc::Server& server);

 private:
  template <typename M>
  using Reply = Task<Result<srpc::Message<typename M::Reply>>>;
  template <typename M>
  using Request = srpc::Message<typename M::Request>;

  Reply<methods::CopyList> list(srpc::CallContext& context, Request<methods::CopyList> request);
  Reply<methods::CopyWatch> watch(srpc::CallContext& context, Request<methods::CopyWatch> request);
  Reply<methods::CopyChanges> changes(srpc::CallContext& context, Request<methods::CopyChanges> request);
  Reply<methods::CopyHold> hold(srpc::CallContext& context, Request<methods::CopyHold> request);
  Reply<methods::CopyKeys> keys(srpc::CallContext& context, Request<methods::CopyKeys> request);

  // Who copies a group's keys now. Forgotten when it hasn't been heard of for a while.
  struct Copier {
    Id128 client;
    Time heard;
    std::set<std::string> changed;  // taken from the group, not sent yet
  };
  // The group, if this replica leads it in `term` and has applied `seen`. Also one that can't serve clients, for want
  // of the very replica that copies.
  Result<Group*> leading(Le32 group, Le64 term, raft::Index seen);
  Result<Copier*> copier(srpc::CallContext& context, engine::GroupId group);

  GroupHost& host_;
  std::map<engine::GroupId, Copier> copiers_;
};

}  // namespace cairn::replica
