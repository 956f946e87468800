// A node of the tree, and its encoding.
//
// A tree is passed around as its *root*: an encoded inner node with one item, or an empty string for an empty tree.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "backup/tree/tree.h"

namespace cairn::backup::repo {

inline constexpr size_t kMaxNodeBytes = size_t{1} << 20;

// In a leaf, an entry. In an inner node, a subtree: its first key, its last key as `value`, and its node as `block`.
struct Item {
  std::string key{};
  std::string value{};
  std::optional<BlockRef> block{};

  bool operator==(const Item&) const = default;
  size_t encoded_bytes() const { return 9 + key.size() + value.size() + (block ? 60 : 0); }
};

struct Node {
  uint8_t level = 0;          // 0: a leaf
  std::vector<Item> items{};  // Invariant: not empty, ascending and disjoint

  const std::string& last_key(const Item& item) const { return level == 0 ? item.key : item.value; }
};

std::string encode_node(Node node);
std::optional<Node> decode_node(std::string_view bytes);
bool is_valid_root(std::string_view root);

inline bool is_before_end(const std::string& key, const KeyRange& range) {
  return range.end.empty() || key < range.end;
}

}  // namespace cairn::backup::repo
