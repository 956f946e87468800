#include "node/store/skipped_keys.h"

#include "node/store/store_keys.h"
#include "replica/group.h"

namespace cairn::node {

bool SkippedKeys::skip(std::string_view first, std::string_view last) {
  if (are_small_objects(first, last) || are_hints(first, last)) return true;
  if (!are_dispensable(first, last)) return false;
  const std::lock_guard lock(mutex_);
  prefixes_.emplace(first.substr(first.find('/') + 1, replica::Group::store_prefix({}).size()));
  return true;
}

bool SkippedKeys::has(engine::GroupId group) const {
  const std::lock_guard lock(mutex_);
  return prefixes_.contains(replica::Group::store_prefix(group));
}

}  // namespace cairn::node
