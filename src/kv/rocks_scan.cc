#include "kv/rocks_scan.h"

#include <ranges>
#include <string>
#include <string_view>

namespace cairn::kv {
namespace {

void seek_edge(rocksdb::Iterator& it, const ScanOptions& options, bool last) {
  last ? it.SeekToLast() : it.Seek(options.begin);
}

void step(rocksdb::Iterator& it, bool backward) { backward ? it.Prev() : it.Next(); }

// If there is more, the iterator stays at the first key behind the page.
rocksdb::Status read_page(rocksdb::Iterator& it, const ScanOptions& options, size_t prefix_size, size_t item_limit,
                          ScanResult& result) {
  size_t bytes = 0;
  for (seek_edge(it, options, options.reverse); it.Valid(); step(it, options.reverse)) {
    const std::string_view key = it.key().ToStringView().substr(prefix_size);
    const size_t size = key.size() + (options.keys_only ? 0 : it.value().size());
    const bool full = result.items.size() >= options.max_items || bytes + size > options.max_bytes;
    if (full && !result.items.empty()) {
      result.more = true;
      return rocksdb::Status::OK();
    }
    if (result.items.size() == item_limit) return rocksdb::Status::Incomplete("a long page");
    bytes += size;
    result.items.push_back({std::string(key), options.keys_only ? std::string() : it.value().ToString()});
  }
  return it.status();
}

rocksdb::Status disagreement(const rocksdb::Iterator& it) {
  if (!it.status().ok()) return it.status();
  return rocksdb::Status::Corruption("a forward and a backward scan of one snapshot disagree");
}

rocksdb::Status confirm_page(rocksdb::Iterator& it, const ScanOptions& options, size_t prefix_size,
                             const ScanResult& result) {
  if (result.more) {
    // A seek positions all levels again, including one that the first pass has dropped.
    const std::string next = it.key().ToString();
    options.reverse ? it.Seek(next) : it.SeekForPrev(next);
    if (!it.Valid() || it.key() != next) return disagreement(it);
    step(it, !options.reverse);
  } else {
    seek_edge(it, options, !options.reverse);
  }
  for (const KeyValue& item : std::views::reverse(result.items)) {
    if (!it.Valid() || it.key().ToStringView().substr(prefix_size) != item.key) return disagreement(it);
    if (!options.keys_only && it.value() != item.value) return disagreement(it);
    step(it, !options.reverse);
  }
  return it.Valid() ? disagreement(it) : it.status();
}

}  // namespace

rocksdb::Status read_confirmed_page(rocksdb::Iterator& it, const ScanOptions& options, size_t prefix_size,
                                    size_t item_limit, ScanResult& result) {
  result = {};
  const rocksdb::Status status = read_page(it, options, prefix_size, item_limit, result);
  return status.ok() ? confirm_page(it, options, prefix_size, result) : status;
}

}  // namespace cairn::kv
