// GroupTable: values by group, in the order of the groups. Values stay in place, and a group may have several.
//
// Each request looks its group up several times. In a tree of hundreds of groups, most levels are cache misses, so a
// hash table points to each group's first value.
#pragma once

#include <tsl/robin_map.h>

#include <cstdint>
#include <map>
#include <tuple>
#include <utility>

#include "engine/types.h"

namespace cairn::engine {

template <typename Value>
class GroupTable {
  using Tree = std::multimap<GroupId, Value>;

 public:
  using iterator = Tree::iterator;              // NOLINT(readability-identifier-naming): as in standard containers
  using const_iterator = Tree::const_iterator;  // NOLINT(readability-identifier-naming): as in standard containers
  using Node = Tree::node_type;

  GroupTable() = default;
  GroupTable(const GroupTable&) = delete;
  GroupTable& operator=(const GroupTable&) = delete;

  iterator begin() { return tree_.begin(); }
  iterator end() { return tree_.end(); }
  const_iterator begin() const { return tree_.begin(); }
  const_iterator end() const { return tree_.end(); }
  size_t size() const { return tree_.size(); }
  bool empty() const { return tree_.empty(); }

  // The group's first value, or end().
  iterator find(GroupId group) {
    const auto found = index_.find(group.value);
    return found == index_.end() ? end() : found->second;
  }
  const_iterator find(GroupId group) const {
    const auto found = index_.find(group.value);
    return found == index_.end() ? end() : const_iterator(found->second);
  }
  bool contains(GroupId group) const { return index_.contains(group.value); }
  // Whether any group has more than one value.
  bool has_duplicates() const { return tree_.size() > index_.size(); }

  // The group's first value, which is added if it has none.
  Value& operator[](GroupId group) {
    const auto found = find(group);
    return (found != end() ? found : emplace(group))->second;
  }
  // These add a value after the group's others.
  template <typename... Arguments>
  iterator emplace(GroupId group, Arguments&&... arguments) {
    return add_to_index(tree_.emplace(std::piecewise_construct, std::tuple(group),
                                      std::forward_as_tuple(std::forward<Arguments>(arguments)...)));
  }
  iterator insert(Node node) { return add_to_index(tree_.insert(std::move(node))); }

  Node extract(const_iterator at) {
    Node node = tree_.extract(at);
    index_.erase(node.key().value);
    const auto first = tree_.lower_bound(node.key());
    if (first != end() && first->first == node.key()) add_to_index(first);
    return node;
  }
  iterator erase(iterator at) {
    const auto next = std::next(at);
    (void)extract(at);
    return next;
  }

 private:
  iterator add_to_index(iterator at) {
    index_.try_emplace(at->first.value, at);
    return at;
  }

  Tree tree_;
  tsl::robin_map<uint32_t, iterator> index_;
};

}  // namespace cairn::engine
