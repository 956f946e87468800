// CurlCaller: one reactor's calls to webhooks, Keystone, OIDC providers or a key server, made by libcurl on helper
// threads.
#pragma once

#include <cstddef>
#include <mutex>
#include <optional>
#include <string>

#include "object/http_caller.h"
#include "reactor/offload.h"

namespace cairn::node {

// Threads that start with the first call, since most clusters lack most of those servers.
class CallerThreads {
 public:
  CallerThreads(std::string name, size_t count) : name_(std::move(name)), count_(count) {}
  // Any thread. Errors: as start_offload_pool().
  Result<OffloadPool*> start();

 private:
  const std::string name_;
  const size_t count_;
  std::mutex mutex_;
  std::optional<OffloadPool> pool_;  // guarded by mutex_
};

class CurlCaller final : public object::HttpCaller {
 public:
  // Both outlive the caller.
  CurlCaller(CallerThreads& threads, Reactor& reactor) : threads_(threads), reactor_(reactor) {}

  Task<Result<Response>> call(Request request) override;

 private:
  CallerThreads& threads_;
  OffloadPool* pool_ = nullptr;
  Reactor& reactor_;
  size_t in_flight_ = 0;
};

}  // namespace cairn::node
