#include "block/volumes/volume_metrics.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <vector>

#include "block/edit_steps.h"

namespace cairn::block {
namespace {

// After so many volumes it is somebody else's turn: some 20 µs each.
constexpr size_t kAtOnce = 10;

struct Used {
  std::string name;
  int64_t created_unix_ns;
  const Activity* activity;
};

// By age, so that a volume that is shown stays as long as it exists.
std::vector<Used> used_volumes(const Catalog& catalog, const Activities& activities) {
  std::vector<Used> used;
  for (const auto& [name, volume] : catalog.volumes) {
    const auto at = activities.volumes.find(volume.id);
    if (at != activities.volumes.end() && !is_staged(volume))
      used.push_back({name, volume.created_unix_ns, &at->second});
  }
  std::ranges::sort(used, {}, [](const Used& one) { return std::tie(one.created_unix_ns, one.name); });
  return used;
}

// A family's series must stand together.
struct Families {
  std::string durations =
      "# HELP volume_operation_seconds Latency of volume operations.\n"
      "# TYPE volume_operation_seconds histogram\n";
  std::string bytes =
      "# HELP volume_bytes_total Bytes of operations that succeeded.\n# TYPE volume_bytes_total counter\n";
  std::string errors = "# HELP volume_errors_total Operations that failed.\n# TYPE volume_errors_total counter\n";
  std::string waits =
      "# HELP volume_limit_wait_seconds_total Time that operations were throttled by the volume's limits.\n"
      "# TYPE volume_limit_wait_seconds_total counter\n";

  void add(const Used& volume) {
    const std::string name = fmt::format("volume=\"{}\"", volume.name);
    for (size_t i = 0; i < volume.activity->counts.size(); ++i) {
      const OperationCounts& counts = volume.activity->counts[i];
      if (counts.operations() == 0) continue;
      const std::string labels = fmt::format("{},operation=\"{}\"", name, name_of(static_cast<Operation>(i)));
      add_durations(labels, counts);
      fmt::format_to(std::back_inserter(bytes), "volume_bytes_total{{{}}} {}\n", labels, counts.bytes);
      fmt::format_to(std::back_inserter(errors), "volume_errors_total{{{}}} {}\n", labels, counts.errors);
    }
    if (volume.activity->waits == 0) return;
    fmt::format_to(std::back_inserter(waits), "volume_limit_wait_seconds_total{{{}}} {:.6f}\n", name,
                   static_cast<double>(volume.activity->waited_us) / 1e6);
  }

 private:
  void add_durations(const std::string& labels, const OperationCounts& counts) {
    const auto out = std::back_inserter(durations);
    uint64_t below = 0;
    for (size_t i = 0; i + 1 < OperationCounts::kBuckets; ++i) {
      below += counts.durations[i];
      if (i % 2 == 0) continue;
      fmt::format_to(out, "volume_operation_seconds_bucket{{{},le=\"{:.9g}\"}} {}\n", labels,
                     static_cast<double>(OperationCounts::bound_us(i)) / 1e6, below);
    }
    const uint64_t all = counts.operations();
    fmt::format_to(out, "volume_operation_seconds_bucket{{{0},le=\"+Inf\"}} {1}\n", labels, all);
    fmt::format_to(out, "volume_operation_seconds_sum{{{}}} {:.6f}\n", labels,
                   static_cast<double>(counts.total_us) / 1e6);
    fmt::format_to(out, "volume_operation_seconds_count{{{}}} {}\n", labels, all);
  }
};

}  // namespace

Task<std::string> expose(Loop& loop, const Catalog& catalog, Activities activities, size_t most) {
  const std::vector<Used> used = used_volumes(catalog, activities);
  const size_t shown = std::min(used.size(), most);
  Families families;
  for (size_t i = 0; i < shown; ++i) {
    families.add(used[i]);
    if (i % kAtOnce == kAtOnce - 1) co_await loop.yield();
  }
  co_return families.durations + families.bytes + families.errors + families.waits +
      fmt::format(
          "# HELP volume_not_shown Active volumes beyond the first {}, for which no series are exported.\n"
          "# TYPE volume_not_shown gauge\n"
          "volume_not_shown {}\n",
          most, used.size() - shown);
}

}  // namespace cairn::block
