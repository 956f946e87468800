// What the parts of one reactor's replication share.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/metrics.h"
#include "object/index/objects.h"
#include "object/replication/options.h"
#include "reactor/backoff.h"
#include "reactor/sync.h"
#include "remote/registry.h"
#include "remote/s3_client.h"

namespace cairn::object {

struct ReplicationMetrics {
  Registry& registry;

  Counter& sent = registry.counter("object_replication_sent_total", "Versions and delete markers sent to remotes");
  Counter& sent_bytes = registry.counter("object_replication_sent_bytes_total", "Bytes sent to remotes");
  Counter& errors = registry.counter("object_replication_errors_total", "Attempts to replicate a version that failed");
  Counter& pulled = registry.counter("object_replication_pulled_total", "Versions pulled from remotes");
  Counter& pulled_bytes = registry.counter("object_replication_pulled_bytes_total", "Bytes pulled from remotes");
  Gauge& pending = registry.gauge("object_replication_pending", "Versions that wait to be replicated, in all buckets");
  Gauge& failed = registry.gauge("object_replication_failed", "Versions whose replication has failed, in all buckets");
  Gauge& lag_seconds =
      registry.gauge("object_replication_lag_seconds", "How long the oldest pending version has waited");
};

// A bucket, and a client of the remote that it sends to or pulls from.
struct ReplicationLink {
  BucketPtr bucket{};
  std::string remote{};
  std::unique_ptr<remote::S3Client> client{};
  CallContext call{};
  std::string prefix{};
  std::unique_ptr<remote::S3Client> whole_bucket{};  // a client without the prefix, if there is one
  mutable bool prefix_is_listed = false;
  mutable std::optional<bool> lists_nested_keys{};          // once a response has shown it (nested_keys.h)
  mutable std::optional<remote::LockConfiguration> lock{};  // of the remote, once a transfer has needed it

  const std::string& name() const { return bucket->info.name; }
};

// Each has a connection and a listing, whatever the size of its object.
inline constexpr uint64_t kKeysInFlight = 128;

struct ReplicationContext {
  Core& core;
  ObjectStore& store;
  Buckets& buckets;
  Objects& objects;
  ReplicationMetrics metrics;
  ReplicationOptions options{};
  mutable remote::Registry remotes{core.client};
  Semaphore key_slots{core.loop, kKeysInFlight};  // for the senders and pulls of all buckets
  Semaphore buffer_bytes{core.loop, 0};
  std::map<std::string, Semaphore> remote_buffer_bytes{};                     // by remote
  mutable std::optional<std::pair<uint64_t, uint64_t>> last_loss_at_epoch{};  // it takes a walk over all groups

  CallContext call(Id128 bucket = {}) const {
    return {.cancel = core.background.token(), .bucket = bucket, .background = true};
  }
  // The epoch with which any group last lost data. Storage classes spread a bucket over pools.
  uint64_t last_loss() const;
  // Tells this cluster's copies from those of one that has taken over its remote. A loss changes it, since the
  // bucket may then lack versions that nobody has deleted.
  uint32_t cluster_crc() const;
  Task<Result<ReplicationLink>> connect(BucketPtr bucket, std::string remote_name, CallContext context) const;
};

// A share of ReplicationOptions::buffer_bytes. A task has one at a time, so none waits while it holds another.
class BufferShare {
 public:
  BufferShare(ReplicationContext& context, const ReplicationLink& link);
  BufferShare(const BufferShare&) = delete;
  BufferShare& operator=(const BufferShare&) = delete;
  ~BufferShare();

  Task<Result<void>> take(uint64_t bytes);

 private:
  ReplicationContext& context_;
  CancelToken cancel_;
  Semaphore& remote_bytes_;
  uint64_t bytes_ = 0;
};

// Whether an error is about one version, and will stay until somebody acts.
bool is_lasting_failure(const Error& error);
bool lacks_encryption_key(const Error& error);
std::string describe_failure(const Error& error);

// For one piece of a long transfer: once it `has_progress`, a short outage must not cost all the pieces so far.
template <typename Attempt>
auto retry_in_outage(const ReplicationContext& context, bool has_progress, CancelToken cancel, Attempt attempt) {
  const Duration poll = context.options.poll;
  return retry(
      context.core.loop, {poll * 2, poll * 8}, Time::never(), cancel, std::move(attempt),
      [retries = has_progress ? 3 : 0](Errc code) mutable { return code == Errc::unavailable && retries-- > 0; });
}

// Without versioning, a replica would overwrite the previous one. Errors also: condition_failed.
Task<Result<void>> require_remote_versioning(const ReplicationLink* link);

}  // namespace cairn::object
