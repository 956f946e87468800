// Service: the file systems whose groups this reactor leads.
#pragma once

#include <map>
#include <memory>

#include "file/chunk_grants.h"
#include "file/leader/namespace.h"
#include "replica/service.h"

namespace cairn::file {

class Service {
 public:
  // All outlive the service.
  struct Context {
    Loop& loop;
    Registry& registry;
    const WallClock& wall_clock;
    replica::GroupHost& host;
    replica::Service& groups;
    client::Client& client;
    CacheBudget* cache_budget = nullptr;
  };

  explicit Service(const Context& context);

  void register_with(srpc::Server& server);
  // From now on it looks for file systems with unfinished work, which no request may ever open.
  void start() { background_.spawn(&Service::watch_groups, this); }
  // Requests fail from now on.
  Task<void> close();

  bool leads(engine::GroupId group) const;
  // Errors: as Namespace::execute.
  Task<Result<void>> execute(engine::GroupId group, const Request& request, Reply& reply, CancelToken cancel);
  Task<Result<LeaseRecalls>> renew_leases(engine::GroupId group, const LeaseRenewal& renewal, CancelToken cancel);

 private:
  template <typename Method>
  Task<Result<srpc::Message<srpc::None>>> serve(srpc::CallContext& context,
                                                srpc::Message<typename Method::Request> message);
  Task<Result<srpc::Message<srpc::None>>> serve_renewal(srpc::CallContext& context,
                                                        srpc::Message<RenewLeases::Request> message);
  Result<std::shared_ptr<Namespace>> namespace_to_serve(engine::GroupId group, Id128 id);
  void forget_if_missing(const std::shared_ptr<Namespace>& space, Id128 id);
  Task<Result<srpc::Message<ChunkRights>>> check_chunk(srpc::CallContext& context,
                                                       srpc::Message<CheckChunk::Request> message);
  Task<Result<srpc::Message<srpc::None>>> fetch_map(srpc::CallContext& context, srpc::Message<srpc::None> message);
  std::shared_ptr<Namespace> namespace_of(engine::GroupId group, Id128 id);
  Task<void> watch_groups();
  void tend_namespaces();
  Task<void> restore_name(std::shared_ptr<Namespace> space, Id128 id);
  Task<Result<void>> open_all(engine::GroupId group);
  // The first one whose keys are not below `from`.
  Task<Result<std::optional<Id128>>> first_file_system(engine::GroupId group, std::string from);

  replica::Service& groups_;
  size_t leases_ = 0;
  Scope background_;
  Namespace::Context shared_;
  Counter& requests_;
  std::map<Id128, std::shared_ptr<Namespace>> namespaces_;
  ChunkGrants grants_;
};

}  // namespace cairn::file
