#include "remote/overlap.h"

#include <fmt/format.h>

namespace cairn::remote {
namespace {

Location location_of(const Settings& settings) { return parse_url(settings.url).value_or(Location()); }

std::string path_of(const Settings& settings) {
  const Location location = location_of(settings);
  return location.bucket + "/" + location.prefix;
}

}  // namespace

bool is_same_place(const Settings& a, const Settings& b) {
  return location_of(a).host == location_of(b).host && path_of(a) == path_of(b);
}

Result<void> require_backups_apart(const Remote& other, const Remote& replicas) {
  const std::string inner = path_of(other.settings);
  const std::string outer = path_of(replicas.settings);
  if (other.sealing_key.empty() || inner == outer || !inner.starts_with(outer)) return {};
  return Error(Errc::condition_failed, fmt::format("the backups of remote '{}' would be among the replicas of remote "
                                                   "'{}', if both hosts are one server; give each its own prefix",
                                                   other.settings.name, replicas.settings.name));
}

}  // namespace cairn::remote
