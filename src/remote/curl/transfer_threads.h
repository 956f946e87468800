// The threads behind a TransferPool. Each runs any number of transfers without blocking, so a remote that hangs delays
// no other. All methods may be called from any thread.
#pragma once

#include <curl/curl.h>

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "reactor/offload.h"
#include "remote/curl/rate_limiter.h"
#include "remote/curl/transfer.h"

namespace cairn::remote {

// A thread with a multi handle, which keeps its connections open between transfers.
class TransferThread : private OffloadPool::Job {
 public:
  TransferThread();
  ~TransferThread();

  Result<void> start();
  void submit(Transfer& transfer);
  // Makes the thread notice a cancellation.
  void wake() { curl_multi_wakeup(multi_); }
  size_t load() const { return load_; }

 private:
  void drive();
  // Returns when the next transfer needs attention.
  Time tick(std::vector<Transfer*>& active);

  CURLM* multi_ = nullptr;
  std::mutex mutex_;
  std::vector<Transfer*> submitted_;  // guarded by mutex_
  std::atomic<size_t> load_ = 0;
  std::atomic<bool> stopping_ = false;
  std::optional<OffloadPool> thread_;
};

class TransferThreads {
 public:
  // These two start threads as needed. Errors: unavailable.
  Result<TransferThread*> least_loaded();
  Result<OffloadPool*> hashers();

  // Lives as long as this object, so that a limit also holds across short-lived clients.
  RateLimiter& limiter(const std::string& remote);

 private:
  std::mutex mutex_;
  std::map<std::string, RateLimiter> limiters_;
  std::vector<std::unique_ptr<TransferThread>> threads_;
  std::optional<OffloadPool> hashers_;
};

}  // namespace cairn::remote
