// FakeServer: an S3 server in memory, for unit tests and the simulator.
//
//   FakeServer server(loop);
//   FakeBucket& bucket = server.create_bucket("offsite");
//   FakeFactory factory(server, loop);
//   const auto client = *factory.open(FakeServer::settings("offsite"));
//
// Fault model. Each call takes a random time before and after its effect, so concurrent calls take effect in any order.
// The server may be unreachable, slow or full. A call may be refused, lose its response, take effect twice, or land
// long after it has returned. A cancelled call may have taken effect. Stored objects may be corrupted or vanish. Pages
// of listings may be short. Excluded: stale reads and listings, torn objects, and a server that breaks object lock.
//
// The fake's clients do not retry: a fault stands for the outcome of all attempts. They ignore the endpoint and the
// rate limit. Time and chance come from the loops, so runs are deterministic.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "reactor/loop.h"
#include "remote/s3_client.h"
#include "remote/testing/fake_bucket.h"

namespace cairn::remote {

class FakeServer {
 public:
  enum class Operation : uint8_t {
    put,
    get,
    head,
    remove,
    list,  // of keys or versions
    create_upload,
    upload_part,
    complete_upload,
    abort_upload,
    get_attribute,  // tags, retention
    put_attribute,  // tags, retention, legal hold
    get_bucket,     // versioning, lock configuration, time
  };
  enum class Fault : uint8_t {
    none,
    refuse,         // unavailable, without effect
    lose_response,  // unavailable, with its effect
    land_late,      // unavailable; takes effect within Options::late_max
    repeat,         // takes effect twice and returns the second result, as after a retry
    repeat_late,    // returns its result, and takes effect again within Options::late_max
  };
  // `key` includes the remote's prefix.
  using FaultHook = std::function<Fault(Operation, const std::string& key)>;

  // May be changed at any time.
  struct Options {
    Duration latency_max = microseconds(200);
    Duration late_max = seconds(60);
    uint64_t bytes_per_s = 0;  // of each transfer; 0: no limit
    bool reachable = true;
    bool short_pages = false;
    std::string secret_key = "fake-secret";
    int64_t epoch_unix_s = 1'800'000'000;  // the server's date when the clock reads 0
  };
  struct Counters {
    std::array<uint64_t, static_cast<size_t>(Operation::get_bucket) + 1> calls{};
    uint64_t uploaded_bytes = 0;
    uint64_t downloaded_bytes = 0;
  };

  // `clock` outlives the server.
  explicit FakeServer(const Clock& clock) : clock_(clock) {}

  // Valid settings, named after the bucket. `path`: BUCKET[/PREFIX].
  static Settings settings(const std::string& path);

  FakeBucket& create_bucket(const std::string& name) { return buckets_[name]; }
  FakeBucket& bucket(const std::string& name) { return buckets_.at(name); }
  void remove_bucket(const std::string& name) { buckets_.erase(name); }
  Options& options() { return options_; }
  // Asked once for each call. Empty: no faults.
  void set_fault_hook(FaultHook hook) { fault_hook_ = std::move(hook); }
  // Late requests land before the first call after their time. This lands all of them now.
  void land_late_requests() { land_until(Time::never()); }

  int64_t now_unix_s() const { return options_.epoch_unix_s + clock_.now().ns / seconds(1).ns; }
  Counters& counters() { return counters_; }
  uint64_t calls(Operation operation) const { return counters_.calls[static_cast<size_t>(operation)]; }

 private:
  friend class FakeClient;
  void land_until(Time time);

  const Clock& clock_;
  Options options_;
  Counters counters_;
  FaultHook fault_hook_;
  std::map<std::string, FakeBucket> buckets_;
  std::multimap<Time, std::function<void()>> late_;
};

// Several factories, such as those of simulated nodes, can share a server.
class FakeFactory final : public ClientFactory {
 public:
  FakeFactory(FakeServer& server, Loop& loop) : server_(server), loop_(loop) {}
  Result<std::unique_ptr<S3Client>> open(const Settings& settings) override;

 private:
  FakeServer& server_;
  Loop& loop_;
};

}  // namespace cairn::remote
