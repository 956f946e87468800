#include "remote/overlap.h"

#include <fmt/format.h>

namespace cairn::remote {
namespace {

std::string place_of(const Settings& settings) {
  const Location location = parse_url(settings.url).value_or(Location());
  return fmt::format("{}/{}/{}", location.host, location.bucket, location.prefix);
}

}  // namespace

bool is_same_place(const Settings& a, const Settings& b) { return place_of(a) == place_of(b); }

Result<void> require_backups_apart(const Remote& other, const Remote& replicas) {
  const std::string inner = place_of(other.settings);
  const std::string outer = place_of(replicas.settings);
  if (other.sealing_key.empty() || inner == outer || !inner.starts_with(outer)) return {};
  return Error(
      Errc::condition_failed,
      fmt::format("the backups of remote '{}' would be among the replicas of remote '{}'; give each its own prefix",
                  other.settings.name, replicas.settings.name));
}

}  // namespace cairn::remote
