// A sample and a count of a bucket's objects, saved with the configuration. A pull sees only what the remote still
// lists, so a restore needs them to notice a loss that no audit has found.
#pragma once

#include <string>

#include "restore/records.h"
#include "restore/services.h"

namespace cairn::restore {

// Of the sample's record in Section::replica.
inline std::string sample_record_name(Id128 bucket) { return bucket.to_string() + "/sample"; }

// Returns the record. It is smaller if the cluster has many buckets.
Task<Result<std::string>> sample_replicas(const Services& services, std::string name, SavedBucket bucket,
                                          size_t bucket_count);

inline std::string count_record_name(Id128 bucket) { return bucket.to_string() + "/count"; }

// Returns an encoded SavedObjectCount.
Task<Result<std::string>> count_replicas(const Services& services, std::string name, SavedBucket bucket);

struct SampleComparison {
  struct Keys {
    size_t count = 0;
    std::string first{};

    void add(const std::string& key) {
      if (count++ == 0) first = key;
    }
  };

  size_t checked = 0;
  Keys missing{};   // absent, or with only older versions
  Keys deleted{};   // behind a delete marker, which the source may have sent after the backup
  Keys replaced{};  // likewise with a newer version
  Keys diverged{};  // those of the last two whose change precedes the backup, so the source had undone or never had it
};

// Compares a pulled bucket with the record, which may be empty. `before_unix_ns` is the pull's limit, or 0.
Task<Result<SampleComparison>> compare_with_sample(const Services& services, std::string name, Id128 id,
                                                   std::string record, int64_t before_unix_ns);

}  // namespace cairn::restore
