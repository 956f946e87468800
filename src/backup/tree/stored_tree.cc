#include "backup/tree/stored_tree.h"

#include "backup/tree/walker.h"

namespace cairn::backup::repo {
namespace {

bool has_same_content(const Item& a, const Item& b) {
  return a.value == b.value && a.block.has_value() == b.block.has_value() &&
         (!a.block || a.block->hash == b.block->hash);
}

// A plain scan is the difference from an empty tree.
class DifferenceCursor final : public TreeCursor {
 public:
  DifferenceCursor(PackReader& packs, Walker current, Walker earlier, TreeReader::Scan scan)
      : packs_(packs), current_(std::move(current)), earlier_(std::move(earlier)), scan_(std::move(scan)) {}

  Task<Result<std::vector<Entry>>> next() override {
    if (const CancelToken cancel = packs_.bucket().cancel(); cancel.cancelled()) co_return Error(cancel.reason());
    std::vector<Entry> entries;
    if (status_) status_ = co_await collect(entries);
    if (status_ && scan_.with_data) status_ = co_await read_data(entries);
    CO_TRY(status_);
    co_return std::move(entries);
  }

 private:
  const Item* peek(Walker& walker) const {
    walker.skip_before(scan_.range.begin);
    return !walker.done() && is_before_end(walker.item().key, scan_.range) ? &walker.item() : nullptr;
  }

  Task<Result<void>> collect(std::vector<Entry>& entries) {
    size_t data_bytes = 0;
    while (entries.size() < kReadBatchEntries && data_bytes + kBlockBytes <= kReadBatchBytes) {
      const Item* const now = peek(current_);
      const Item* const before = peek(earlier_);
      if (now == nullptr && before == nullptr) break;
      const bool aligned = now != nullptr && before != nullptr && now->key == before->key;
      if (aligned && current_.level() == earlier_.level() && has_same_content(*now, *before)) {
        current_.skip();
        earlier_.skip();
        continue;
      }
      // Advancing the side that is behind, or else the higher one, makes both meet at every shared subtree.
      const bool is_earlier = aligned ? earlier_.level() > current_.level()
                                      : now == nullptr || (before != nullptr && before->key < now->key);
      Walker& walker = is_earlier ? earlier_ : current_;
      if (walker.level() > 0) {
        CO_TRY(co_await walker.enter());
        continue;
      }
      if (is_earlier) {
        entries.push_back({.key = before->key, .value = before->value, .removed = true});
      } else {
        entries.push_back({.key = now->key, .value = now->value, .block = now->block});
        if (scan_.with_data && now->block) data_bytes += now->block->plain_bytes;
        if (aligned) earlier_.skip();
      }
      walker.skip();
    }
    co_return Result<void>();
  }

  Task<Result<void>> read_data(std::vector<Entry>& entries) {
    std::vector<BlockRef> refs;
    for (const Entry& entry : entries) {
      if (entry.block) refs.push_back(*entry.block);
    }
    CO_TRY(auto blocks, co_await packs_.read(std::move(refs)));
    auto block = blocks.begin();
    for (Entry& entry : entries) {
      if (entry.block) entry.data = std::move(*block++);
    }
    co_return Result<void>();
  }

  PackReader& packs_;
  Walker current_;
  Walker earlier_;
  TreeReader::Scan scan_;
  Result<void> status_;  // an error is final, because the walkers have passed entries that were not returned
};

}  // namespace

std::unique_ptr<TreeCursor> StoredTree::scan(Scan scan) {
  auto* const since = dynamic_cast<StoredTree*>(scan.since);
  ASSERT(since == scan.since);
  Walker earlier = since != nullptr ? Walker(since->packs_, since->root_) : Walker(packs_, "");
  return std::make_unique<DifferenceCursor>(packs_, Walker(packs_, root_), std::move(earlier), std::move(scan));
}

Task<Result<std::optional<Entry>>> StoredTree::find(std::string key) {
  Walker walker(packs_, root_);
  CO_TRY(auto item, co_await walker.find(key));
  if (!item) co_return std::optional<Entry>();
  co_return std::optional(Entry{.key = std::move(key), .value = std::move(item->value), .block = item->block});
}

}  // namespace cairn::backup::repo
