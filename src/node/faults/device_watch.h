// DeviceWatch: notices on one reactor that a device completes its requests late, or never. Such a device reports no
// error, and the node's heartbeats go on.
#pragma once

#include <map>

#include "base/id.h"
#include "base/status.h"
#include "engine/block_device.h"

namespace cairn::node {

class DeviceWatch {
 public:
  struct Sample {
    Duration stalled_for{};  // the age of its oldest request, if that is unusual
    Duration latency{};      // the mean of the requests since the last sample; zero: there were none
  };

  // The device stays until it is removed.
  void add(const Id128& id, const engine::BlockDevice& device) { devices_.try_emplace(id, &device, device.progress()); }
  void remove(const Id128& id) {
    devices_.erase(id);
    samples_.erase(id);
  }

  // The oldest in flight of the device's metadata store, which has threads of its own.
  void note_store_request(const Id128& id, Time began) {
    if (const auto found = devices_.find(id); found != devices_.end()) found->second.store_request = began;
  }

  // About twice a second.
  void sample(Time now);
  const std::map<Id128, Sample>& samples() const { return samples_; }
  // An error while the device counts as failed. It works again as soon as its requests complete.
  Result<void> health(const Id128& id) const;

 private:
  struct Watched {
    const engine::BlockDevice* device = nullptr;
    engine::DeviceProgress last{};
    Time store_request = Time::never();
    int unchanged = 0;  // samples in a row with the same oldest request
  };

  std::map<Id128, Watched> devices_;
  std::map<Id128, Sample> samples_;
};

}  // namespace cairn::node
