// A schedule takes snapshots at multiples of its interval since 1970, UTC, and may back them up to a remote.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/resource_labels.h"

namespace cairn::backup {

// The union of what its members select. It is evaluated at each run.
struct Selection {
  std::vector<std::string> volumes{};
  std::vector<std::string> file_systems{};
  ResourceLabels labels{};  // if not empty: the volumes and file systems that have all of these
  bool all = false;

  bool operator==(const Selection&) const = default;
};

// Keeps the `last` newest, and the newest of each of the latest hours, days and weeks that have one.
struct Retention {
  uint32_t last = 1;  // Invariant: at least 1
  uint32_t hourly = 24;
  uint32_t daily = 7;
  uint32_t weekly = 4;

  bool operator==(const Retention&) const = default;
};

struct Schedule {
  std::string name{};
  Selection selection{};  // may be empty if there is a remote: only the configuration
  uint64_t interval_seconds = 3600;
  Retention keep{};                      // of snapshots and of backups
  bool group = false;                    // all volumes at one instant
  std::string remote{};                  // empty: only snapshots
  uint64_t verify_interval_seconds = 0;  // of whole verifications; 0: none. Each run reads a share back anyway
  bool paused = false;

  bool operator==(const Schedule&) const = default;
};

// A time of 0 means never.
struct ScheduleStatus {
  Schedule schedule{};
  int64_t last_run_unix_ns = 0;
  int64_t last_success_unix_ns = 0;
  int64_t next_run_unix_ns = 0;
  std::string last_error{};
};

}  // namespace cairn::backup
