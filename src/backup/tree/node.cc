#include "backup/tree/node.h"

#include <bit>
#include <tuple>
#include <utility>

#include "backup/repository/crypto.h"
#include "file/codec.h"

namespace cairn::backup::repo {
namespace {

constexpr uint8_t kNodeVersion = 1;
constexpr uint8_t kMaxLevel = 64;

struct HashRecord {
  Id128 front{};
  Id128 back{};
  auto fields(this auto& self) { return std::tie(self.front, self.back); }
};

struct RefRecord {
  Id128 pack{};
  uint32_t offset = 0;
  uint32_t stored_bytes = 0;
  uint32_t plain_bytes = 0;
  HashRecord hash{};
  auto fields(this auto& self) {
    return std::tie(self.pack, self.offset, self.stored_bytes, self.plain_bytes, self.hash);
  }
};

struct ItemRecord {
  std::string key{};
  std::string value{};
  std::optional<RefRecord> block{};
  auto fields(this auto& self) { return std::tie(self.key, self.value, self.block); }
};

bool is_valid_item(const ItemRecord& item, bool in_leaf) {
  if (item.key.size() > kMaxKeyBytes || item.value.size() > (in_leaf ? kMaxValueBytes : kMaxKeyBytes)) return false;
  if (!item.block) return in_leaf;
  if (!in_leaf && item.value < item.key) return false;
  const RefRecord& ref = *item.block;
  return ref.plain_bytes <= (in_leaf ? kBlockBytes : kMaxNodeBytes) && ref.stored_bytes > kTagBytes &&
         ref.stored_bytes <= ref.plain_bytes + kTagBytes;
}

}  // namespace

std::string encode_node(Node node) {
  ASSERT(!node.items.empty() && node.level <= kMaxLevel);
  std::vector<ItemRecord> records;
  records.reserve(node.items.size());
  for (Item& item : node.items) {
    records.push_back({std::move(item.key), std::move(item.value)});
    if (const auto& ref = item.block) {
      records.back().block =
          RefRecord{ref->pack, ref->offset, ref->stored_bytes, ref->plain_bytes, std::bit_cast<HashRecord>(ref->hash)};
    }
  }
  return file::encode(kNodeVersion, node.level, records);
}

std::optional<Node> decode_node(std::string_view bytes) {
  Node node;
  uint8_t version = 0;
  std::vector<ItemRecord> records;
  if (!file::decode(bytes, version, node.level, records)) return std::nullopt;
  if (version != kNodeVersion || node.level > kMaxLevel || records.empty()) return std::nullopt;
  node.items.reserve(records.size());
  for (ItemRecord& record : records) {
    if (!is_valid_item(record, node.level == 0)) return std::nullopt;
    if (!node.items.empty() && record.key <= node.last_key(node.items.back())) return std::nullopt;
    node.items.push_back({std::move(record.key), std::move(record.value)});
    if (const auto& ref = record.block) {
      node.items.back().block =
          BlockRef{ref->pack, ref->offset, ref->stored_bytes, ref->plain_bytes, std::bit_cast<Sha256>(ref->hash)};
    }
  }
  return node;
}

bool is_valid_root(std::string_view root) {
  if (root.empty()) return true;
  const std::optional<Node> node = decode_node(root);
  return node && node->level > 0 && node->items.size() == 1;
}

}  // namespace cairn::backup::repo
