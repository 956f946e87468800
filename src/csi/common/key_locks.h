// Serializes the calls for one volume or name. A sidecar repeats a call that has timed out while it may still run.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "base/status.h"
#include "base/time.h"

namespace cairn::csi {

class KeyLocks {
 public:
  struct Release {
    std::string key;
    void operator()(KeyLocks* locks) const;
  };
  using Guard = std::unique_ptr<KeyLocks, Release>;

  // The default lets many nodes publish one volume at once, and keeps calls from piling up behind one that hangs.
  // Errors: busy.
  Result<Guard> lock(const std::string& key, Duration timeout = seconds(10));

 private:
  std::mutex mutex_;
  std::condition_variable released_;
  std::set<std::string> held_;
};

}  // namespace cairn::csi
