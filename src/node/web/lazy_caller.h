// LazyCaller: a CurlCaller whose threads start with the first call, for servers that most clusters don't have.
#pragma once

#include <cstddef>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "node/web/curl_caller.h"

namespace cairn::node {

// Of all reactors.
class LazyThreads {
 public:
  LazyThreads(std::string name, size_t count) : name_(std::move(name)), count_(count) {}

  // Any thread. Errors: as start_offload_pool().
  Result<OffloadPool*> start();

 private:
  const std::string name_;
  const size_t count_;
  std::mutex mutex_;
  std::optional<OffloadPool> pool_;  // guarded by mutex_
};

class LazyCaller final : public object::HttpCaller {
 public:
  // Both outlive the caller.
  LazyCaller(LazyThreads& threads, Reactor& reactor) : threads_(threads), reactor_(reactor) {}

  Task<Result<Response>> call(Request request) override;

 private:
  LazyThreads& threads_;
  Reactor& reactor_;
  std::optional<CurlCaller> caller_;
};

}  // namespace cairn::node
