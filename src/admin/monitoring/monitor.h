// Monitor: what the admin API asks of its node about load. The node implements it by asking its reactors.
#pragma once

#include <string>
#include <tuple>
#include <vector>

#include "admin/monitoring/history.h"
#include "block/activity.h"
#include "engine/types.h"
#include "gateway/objects/bucket_traffic.h"
#include "reactor/task.h"
#include "replica/latency_probe.h"

namespace cairn::admin {

inline constexpr Duration kSampleTime = seconds(2);

// What has happened during kSampleTime.
struct Sample {
  struct Bucket {
    std::string name{};
    objects::BucketCounts counts{};

    auto fields(this auto& self) { return std::tie(self.name, self.counts); }
  };
  std::vector<Bucket> buckets{};  // a name may repeat
  // Of the layers that were asked for.
  replica::LatencyParts reads{};
  replica::LatencyParts writes{};

  Sample& operator+=(const Sample& other) {
    buckets.insert(buckets.end(), other.buckets.begin(), other.buckets.end());
    reads += other.reads;
    writes += other.writes;
    return *this;
  }
  auto fields(this auto& self) { return std::tie(self.buckets, self.reads, self.writes); }
};

// Without discards.
Flow flow_of(const block::Activity& activity);

class Monitor {
 public:
  virtual const History& history() const = 0;
  // Measures these layers (replica::LatencyProbe::Watch), or without any, the buckets.
  // Errors: busy, if too many samples are being taken.
  virtual Task<Result<Sample>> sample(std::vector<engine::ChunkId> layers) = 0;

 protected:
  ~Monitor() = default;
};

}  // namespace cairn::admin
