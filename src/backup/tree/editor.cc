#include "backup/tree/editor.h"

#include <iterator>
#include <utility>

namespace cairn::backup::repo {

Editor::Editor(PackReader& reader, PackWriter& writer, PackKind kind, const std::string& root)
    : environment_(reader.bucket().environment()), writer_(writer), kind_(kind), old_(reader, root) {}

Task<Result<void>> Editor::put(Item entry) {
  CO_TRY(co_await keep_before(entry.key));
  if (!old_.done() && old_.item().key == entry.key) {
    ASSERT(old_.level() == 0);
    CO_TRY(co_await dissolve_item());
  }
  account(entry, 0, 1);
  co_return co_await append(0, std::move(entry));
}

Task<Result<void>> Editor::erase(KeyRange range) {
  CO_TRY(co_await keep_before(range.begin));
  while (!old_.done() && is_before_end(old_.item().key, range)) CO_TRY(co_await dissolve_item());
  co_return Result<void>();
}

Task<Result<std::string>> Editor::finish() {
  while (!old_.done()) CO_TRY(co_await keep_item());
  for (size_t level = 0; level < levels_.size(); ++level) {
    const size_t count = levels_[level].items.size();
    if (level > 0 && level + 1 == levels_.size() && count == 1) {
      co_return encode_node({static_cast<uint8_t>(level), std::move(levels_[level].items)});
    }
    if (count > 0) CO_TRY(co_await write_node(level, count));
  }
  ASSERT(levels_.empty());
  co_return std::string();
}

Task<Result<void>> Editor::keep_before(const std::string& key) {
  while (!old_.done() && old_.item().key <= key) {
    // A key past the end joins the last leaf. Otherwise each append would add a level.
    if (old_.level() > 0 && (key <= old_.last_key() || old_.at_last_item())) {
      CO_TRY(co_await dissolve_item());
    } else if (old_.item().key == key) {
      break;
    } else {
      CO_TRY(co_await keep_item());
    }
  }
  co_return Result<void>();
}

Task<Result<void>> Editor::keep_item() {
  const size_t level = old_.level();
  if (would_leave_small_node(level)) co_return co_await dissolve_item();
  for (size_t lower = 0; lower < level && lower < levels_.size(); ++lower) {
    if (!levels_[lower].items.empty()) CO_TRY(co_await write_node(lower, levels_[lower].items.size()));
  }
  CO_TRY(co_await append(level, old_.item()));
  old_.skip();
  co_return Result<void>();
}

Task<Result<void>> Editor::dissolve_item() {
  account(old_.item(), old_.level(), -1);
  if (old_.level() > 0) co_return co_await old_.enter();
  old_.skip();
  co_return Result<void>();
}

// Reusing a subtree ends the nodes below its level. One that is too small merges with its right neighbor instead.
bool Editor::would_leave_small_node(size_t level) const {
  size_t from_below = 0;
  for (size_t lower = 0; lower < level; ++lower) {
    if (lower == levels_.size()) return from_below > 0;
    const size_t count = levels_[lower].items.size() + from_below;
    if (count == 0) continue;
    if (count < 2 || levels_[lower].bytes < environment_.tuning.node_bytes / 4) return true;
    from_below = 1;
  }
  return false;
}

Task<Result<void>> Editor::append(size_t level, Item item) {
  if (levels_.size() <= level) levels_.resize(level + 1);
  ASSERT(levels_[level].items.empty() || levels_[level].items.back().key < item.key);
  levels_[level].bytes += item.encoded_bytes();
  levels_[level].items.push_back(std::move(item));
  while (levels_[level].bytes >= 2 * environment_.tuning.node_bytes && levels_[level].items.size() >= 4) {
    CO_TRY(co_await write_node(level, levels_[level].items.size() / 2));
  }
  co_return Result<void>();
}

Task<Result<void>> Editor::write_node(size_t level, size_t count) {
  Node node{.level = static_cast<uint8_t>(level)};
  {
    Level& from = levels_[level];
    const auto end = from.items.begin() + static_cast<ptrdiff_t>(count);
    node.items.assign(std::make_move_iterator(from.items.begin()), std::make_move_iterator(end));
    from.items.erase(from.items.begin(), end);
    for (const Item& item : node.items) from.bytes -= item.encoded_bytes();
  }
  Item subtree{node.items.front().key, node.last_key(node.items.back())};
  CompressedBlock block;
  co_await environment_.executor.run([&] {
    const std::string plain = encode_node(std::move(node));
    ASSERT(plain.size() <= kMaxNodeBytes);
    block = CompressedBlock::of(plain, sha256(plain));
  });
  CO_TRY(subtree.block, co_await writer_.add(kind_, std::move(block)));
  account(subtree, level + 1, 1);
  co_return co_await append(level + 1, std::move(subtree));
}

void Editor::account(const Item& item, size_t level, int64_t sign) {
  if (!item.block) return;
  delta_.live_bytes[item.block->pack] += sign * item.block->stored_bytes;
  if (level == 0) delta_.data_bytes += sign * item.block->plain_bytes;
}

}  // namespace cairn::backup::repo
