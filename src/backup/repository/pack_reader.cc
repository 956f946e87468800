#include "backup/repository/pack_reader.h"

#include <fmt/format.h>

#include <algorithm>

#include "backup/repository/errors.h"
#include "backup/repository/layout.h"
#include "base/sha256_batch.h"
#include "reactor/parallel.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kParallelRanges = 8;
constexpr uint64_t kRangeBytes = kReadBatchBytes / kParallelRanges;
constexpr uint64_t kGapBytes = 2 * kBlockBytes;  // downloaded and ignored, to save a request

uint64_t end_of(const BlockRef& ref) { return uint64_t{ref.offset} + ref.stored_bytes; }

}  // namespace

Error PackReader::damage(const Id128& pack, std::string_view problem) {
  Error error(Errc::corrupt, fmt::format("pack {} {}", pack_name(chain_, pack), problem));
  if (!found_damage_ && sequence_ != 0) bucket_.report_damage(BackupId{chain_, sequence_}.to_string(), error);
  found_damage_ = true;
  return error;
}

Task<Result<std::vector<Result<std::string>>>> PackReader::read_each(std::vector<BlockRef> refs) {
  std::vector<Result<std::string>> results(refs.size(), Result<std::string>(Errc::corrupt));
  std::vector<Wanted> wanted;
  wanted.reserve(refs.size());
  for (size_t i = 0; i < refs.size(); ++i) wanted.push_back({refs[i], &results[i]});
  std::ranges::sort(wanted, {}, [](const Wanted& block) { return Location(block.ref.pack, block.ref.offset); });

  std::vector<std::span<const Wanted>> ranges;
  for (size_t first = 0, next = 1; first < wanted.size(); first = next++) {
    const BlockRef& start = wanted[first].ref;
    for (; next < wanted.size(); ++next) {
      const BlockRef& ref = wanted[next].ref;
      if (ref.pack != start.pack || ref.offset > end_of(wanted[next - 1].ref) + kGapBytes ||
          ref.offset - start.offset >= kRangeBytes)
        break;
    }
    ranges.emplace_back(&wanted[first], next - first);
  }
  CO_TRY(co_await in_parallel(
      bucket_.environment().loop, ranges.size(), [&](size_t i) { return read_range(ranges[i]); }, kParallelRanges));
  co_return std::move(results);
}

Task<Result<void>> PackReader::read_range(std::span<const Wanted> blocks) {
  const BlockRef& first = blocks.front().ref;
  const std::string name = pack_name(chain_, first.pack);
  VersionReader versions(bucket_, name, first.offset, end_of(blocks.back().ref) - first.offset);
  for (size_t left = blocks.size(); left > 0;) {
    auto next = co_await versions.next();
    // This is no damage, but the backup must not pass for restorable.
    if (is_refused_object(next.code()) && sequence_ != 0)
      bucket_.report_damage(BackupId{chain_, sequence_}.to_string(), next.error());
    if (!next) co_return std::move(next).error();
    const std::optional<std::string>& body = *next;
    if (!body) break;
    co_await bucket_.environment().executor.run([&] {
      const Sha256 key = bucket_.key().pack_key(name);
      std::vector<const Wanted*> decoded;
      std::vector<std::string> plains;
      for (const Wanted& block : blocks) {
        const BlockRef& ref = block.ref;
        if (block.result->has_value() || end_of(ref) - first.offset > body->size()) continue;
        auto plain =
            decode_block(key, ref, std::string_view(*body).substr(ref.offset - first.offset, ref.stored_bytes));
        if (!plain) continue;
        decoded.push_back(&block);
        plains.push_back(std::move(*plain));
      }
      const std::vector<Sha256> hashes = sha256_batch(std::vector<std::string_view>(plains.begin(), plains.end()));
      for (size_t i = 0; i < decoded.size(); ++i) {
        if (hashes[i] != decoded[i]->ref.hash) continue;
        *decoded[i]->result = std::move(plains[i]);
        --left;
      }
    });
  }
  if (std::ranges::all_of(blocks, [](const Wanted& block) { return block.result->has_value(); }))
    co_return Result<void>();
  std::string problem = versions.found() ? "is corrupt" : "is missing";
  if (!visibility_) {
    Result<void> visible = co_await bucket_.check_not_hidden(packs_prefix(chain_));
    visibility_ = std::move(visible);
  }
  if (visibility_->code() == Errc::corrupt) problem += "; " + visibility_->error().message();
  for (const auto& [ref, result] : blocks) {
    if (!result->has_value()) *result = damage(ref.pack, problem);
  }
  co_return Result<void>();
}

Task<Result<std::vector<std::string>>> PackReader::read(std::vector<BlockRef> refs) {
  CO_TRY(auto results, co_await read_each(std::move(refs)));
  std::vector<std::string> blocks;
  blocks.reserve(results.size());
  for (Result<std::string>& result : results) {
    if (!result) co_return std::move(result).error();
    blocks.push_back(std::move(*result));
  }
  co_return std::move(blocks);
}

Task<Result<std::shared_ptr<const Node>>> PackReader::node(std::span<const Item> subtrees) {
  const BlockRef& first = *subtrees.front().block;
  if (const auto found = cached_.find({first.pack, first.offset}); found != cached_.end()) {
    recent_.splice(recent_.begin(), recent_, found->second);
    co_return found->second->node;
  }
  std::vector<BlockRef> refs;
  for (const Item& subtree : subtrees) {
    if (!cached_.contains({subtree.block->pack, subtree.block->offset})) refs.push_back(*subtree.block);
  }
  CO_TRY(const auto blocks, co_await read_each(refs));
  std::vector<std::shared_ptr<const Node>> nodes(refs.size());
  co_await bucket_.environment().executor.run([&] {
    for (size_t i = 0; i < blocks.size(); ++i) {
      if (!blocks[i]) continue;
      if (auto decoded = decode_node(*blocks[i])) nodes[i] = std::make_shared<const Node>(std::move(*decoded));
    }
  });
  for (size_t i = nodes.size(); i-- > 0;) {
    if (nodes[i]) cache(refs[i], nodes[i]);
  }
  if (!blocks.front()) co_return blocks.front().error();
  if (!nodes.front()) co_return damage(first.pack, "has a malformed tree node");
  co_return nodes.front();
}

void PackReader::cache(const BlockRef& ref, std::shared_ptr<const Node> node) {
  const Location location(ref.pack, ref.offset);
  if (cached_.contains(location)) return;
  const size_t bytes = ref.plain_bytes + node->items.size() * sizeof(Item);
  recent_.push_front({location, std::move(node), bytes});
  cached_[location] = recent_.begin();
  cached_bytes_ += bytes;
  const Tuning& tuning = bucket_.environment().tuning;
  while (cached_bytes_ > tuning.cache_nodes * tuning.node_bytes) {
    cached_bytes_ -= recent_.back().bytes;
    cached_.erase(recent_.back().location);
    recent_.pop_back();
  }
}

}  // namespace cairn::backup::repo
