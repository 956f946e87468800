#include "remote/curl/transfer_threads.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "reactor/background_thread.h"
#include "reactor/offload_start.h"

namespace cairn::remote {
namespace {

constexpr size_t kMaxTransferThreads = 4;
constexpr size_t kTransfersBeforeNextThread = 2;
constexpr size_t kHashThreads = 4;
constexpr long kMaxCachedConnections = 32;
constexpr Duration kLongestPoll = seconds(3600);

Result<void> start_threads(std::optional<OffloadPool>& pool, const std::string& name, size_t count) {
  const auto started = start_offload_pool(pool, name, count);
  if (!started) return Error(Errc::unavailable, started.error().message());
  return {};
}

}  // namespace

TransferThread::TransferThread() : Job([](Job& job) { static_cast<TransferThread&>(job).drive(); }) {}

TransferThread::~TransferThread() {
  ASSERT(load_ == 0);
  if (multi_ == nullptr) return;
  stopping_ = true;
  wake();
  thread_.reset();
  curl_multi_cleanup(multi_);
}

Result<void> TransferThread::start() {
  // Thread-safe since libcurl 7.84.
  if (curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK) multi_ = curl_multi_init();
  // Without free descriptors, libcurl makes a handle that can't be woken.
  if (multi_ == nullptr || curl_multi_wakeup(multi_) != CURLM_OK) {
    return Error(Errc::unavailable, "can't initialize libcurl; check the process's limit of open files");
  }
  curl_multi_setopt(multi_, CURLMOPT_MAXCONNECTS, kMaxCachedConnections);
  TRY(start_threads(thread_, "cairn-remote", 1));
  thread_->submit(*this);
  return {};
}

void TransferThread::submit(Transfer& transfer) {
  ++load_;
  {
    const std::lock_guard lock(mutex_);
    submitted_.push_back(&transfer);
  }
  wake();
}

void TransferThread::drive() {
  make_background_thread();
  std::vector<Transfer*> active;
  while (!stopping_) {
    std::vector<Transfer*> submitted;
    {
      const std::lock_guard lock(mutex_);
      submitted.swap(submitted_);
    }
    for (Transfer* transfer : submitted) {
      transfer->start(multi_);
      active.push_back(transfer);
    }
    int count = 0;
    curl_multi_perform(multi_, &count);
    while (const CURLMsg* message = curl_multi_info_read(multi_, &count)) {
      Transfer::on_end(message->easy_handle, message->data.result);
    }
    const Time next = tick(active);
    const int64_t wait_ms = std::max<int64_t>((next - SystemClock().now()).ms() + 1, 0);
    curl_multi_poll(multi_, nullptr, 0, static_cast<int>(wait_ms), nullptr);
  }
}

Time TransferThread::tick(std::vector<Transfer*>& active) {
  const Time now = SystemClock().now();
  Time next = now + kLongestPoll;
  for (Transfer*& transfer : active) {
    next = std::min(next, transfer->tick(now));
    if (!transfer->has_ended()) continue;
    --load_;
    std::exchange(transfer, nullptr)->release(multi_);
  }
  std::erase(active, nullptr);
  return next;
}

Result<TransferThread*> TransferThreads::least_loaded() {
  const std::lock_guard lock(mutex_);
  TransferThread* best = nullptr;
  for (const auto& thread : threads_) {
    if (best == nullptr || thread->load() < best->load()) best = thread.get();
  }
  if (best != nullptr && (best->load() < kTransfersBeforeNextThread || threads_.size() == kMaxTransferThreads)) {
    return best;
  }
  auto thread = std::make_unique<TransferThread>();
  const auto started = thread->start();
  if (started) return threads_.emplace_back(std::move(thread)).get();
  if (best == nullptr) return started.error();
  return best;
}

Result<OffloadPool*> TransferThreads::hashers() {
  const std::lock_guard lock(mutex_);
  TRY(start_threads(hashers_, "cairn-checksum", kHashThreads));
  return &*hashers_;
}

RateLimiter& TransferThreads::limiter(const std::string& remote) {
  const std::lock_guard lock(mutex_);
  return limiters_[remote];
}

}  // namespace cairn::remote
