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

bool are_hints(std::string_view first, std::string_view last) {
  const std::string shard(first.substr(0, first.find('/') + 1));
  const auto are_under = [&](const std::string& prefix) {
    return first.starts_with(prefix) && last.starts_with(prefix);
  };
  const std::string system_group = shard + replica::Group::store_prefix(control::kSystemGroup);
  const std::string stored_changes = std::string(first.substr(0, system_group.size())) + 'l';
  const std::string signatures = shard + engine::kEngineKeyByte + 'v';
  // The key of the session counter is the prefix of the settled ranges.
  const std::string counter = system_group + 'd' + std::string(object::keys::kSessionCounter);
  return (are_under(shard + 'g') && are_under(stored_changes)) || are_under(signatures) ||
         (are_under(counter) && first != counter);
}

bool are_dispensable(std::string_view first, std::string_view last) {
  if (are_hints(first, last)) return true;
  const std::string group = group_data_prefix(first);
  if (group.empty() || last > kv::prefix_end(group)) return false;
  return !group.ends_with(replica::Group::store_prefix(control::kSystemGroup) + 'd') || are_small_objects(first, last);
}

}  // namespace cairn::node
