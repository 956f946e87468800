// StorageService: serves the groups of the open devices over SRPC, and runs the background work of each reactor.
#pragma once

#include "node/devices/device_set.h"
#include "node/services/node_context.h"
#include "node/services/node_service.h"
#include "node/web/curl_caller.h"
#include "reactor/scope.h"

namespace cairn::node {

class StorageService final : public NodeService {
 public:
  StorageService(const NodeContext& node, const DeviceSet& devices, const Address& srpc,
                 CallerThreads& webhook_threads);

  Task<Result<void>> start() override;
  // Other nodes take over the groups that this one leads.
  Task<void> stop() override;
  Task<void> close() override;

  bool is_data_directory_nearly_full() const { return directory_nearly_full_; }

 private:
  struct Background {
    Background(Reactor& reactor, CallerThreads& webhook_threads) : webhooks(webhook_threads, reactor), scope(reactor) {}

    CurlCaller webhooks;
    Scope scope;
  };

  // These on the thread of the part.
  void start_background(Part& part);
  Task<void> watch_health(Part* part);
  void fence_device(Id128 device, const Error& why) const;
  Task<void> close_clients(Part* part);
  Task<void> close_groups(Part* part) const;

  void watch_data_directory();

  const NodeContext& node_;
  const DeviceSet& devices_;
  const Address srpc_;
  PerReactor<Background> background_;
  bool directory_nearly_full_ = false;
};

}  // namespace cairn::node
