#include "node/store/store_keys.h"

#include <string>

#include "control/placement.h"
#include "kv/prefix_store.h"
#include "object/keys.h"
#include "replica/group.h"

namespace cairn::node {
namespace {

// Shard, `g`, group and `d`. Empty: it is not a key of a group's data.
std::string group_data_prefix(std::string_view key) {
  const size_t start = key.find('/') + 1;
  const size_t end = start + replica::Group::store_prefix(control::kSystemGroup).size();
  return key.size() > end && key[start] == 'g' && key[end] == 'd' ? std::string(key.substr(0, end + 1)) : std::string();
}

}  // namespace

bool are_small_objects(std::string_view first, std::string_view last) {
  const std::string group = group_data_prefix(first);
  const std::string prefix = group + std::string(object::keys::kSmallData);
  return !group.empty() && first.starts_with(prefix) && last.starts_with(prefix);
}

bool are_dispensable(std::string_view first, std::string_view last) {
  const std::string group = group_data_prefix(first);
  if (group.empty() || last > kv::prefix_end(group)) return false;
  return !group.ends_with(replica::Group::store_prefix(control::kSystemGroup) + 'd') || are_small_objects(first, last);
}

}  // namespace cairn::node
