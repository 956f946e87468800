#include "engine/map_image.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/assert.h"
#include "engine/chunk_record.h"

namespace cairn::engine {

kv::Mutation MapImage::encode(ChunkId chunk) const {
  const auto found = chunks_.find(chunk);
  kv::Mutation mutation{.key = chunk_key(chunk), .value = std::nullopt};
  if (found != chunks_.end()) mutation.value = encode_chunk(found->second);
  return mutation;
}

void MapImage::before_change(ChunkId chunk) {
  if (active_ && waiting_.contains(chunk)) take(chunk, preserved_.emplace_back());
  if (changed_.contains(chunk)) return;
  if (!holds(chunk) && !chunks_.contains(chunk)) without_record_.insert(chunk);
  changed_.insert(chunk);
}

void MapImage::before_clone(ChunkId source, ChunkId clone) {
  auto& clones = clones_[source];
  if (clones.empty() || clones.back() != clone) clones.push_back(clone);
}

// The chunk, and what was cloned from it, and from that.
void MapImage::take(ChunkId first, std::vector<kv::Mutation>& out) {
  std::vector<ChunkId> todo{first};
  while (!todo.empty()) {
    const ChunkId chunk = todo.back();
    todo.pop_back();
    if (waiting_.erase(chunk) == 0) continue;  // written before, with its clones
    out.push_back(encode(chunk));
    done_.insert(chunk);
    const auto clones = image_clones_.find(chunk);
    if (clones != image_clones_.end()) todo.insert(todo.end(), clones->second.begin(), clones->second.end());
  }
}

void MapImage::begin() {
  ASSERT(!active_ && waiting_.empty() && preserved_.empty() && done_.empty());
  active_ = true;
  waiting_ = std::exchange(changed_, {});
  image_clones_ = std::exchange(clones_, {});
}

std::vector<kv::Mutation> MapImage::next(size_t bytes) {
  ASSERT(active_);
  std::vector<kv::Mutation> part;
  size_t size = 0;
  while (size < bytes && (!preserved_.empty() || !waiting_.empty())) {
    const size_t before = part.size();
    if (preserved_.empty()) {
      take(*waiting_.begin(), part);
    } else {
      std::ranges::move(preserved_.front(), std::back_inserter(part));
      preserved_.pop_front();
    }
    for (size_t i = before; i < part.size(); ++i)
      size += part[i].key.size() + (part[i].value ? part[i].value->size() : 0);
  }
  return part;
}

uint64_t MapImage::stored_chunks_after(std::span<const kv::Mutation> part) const {
  uint64_t count = stored_chunks_;
  for (const kv::Mutation& mutation : part) {
    if (mutation.value) ++count;
    if (without_record_.contains(*parse_chunk_key(mutation.key))) continue;
    ASSERT(count > 0);
    --count;
  }
  return count;
}

void MapImage::stored(std::span<const kv::Mutation> part) {
  stored_chunks_ = stored_chunks_after(part);
  for (const kv::Mutation& mutation : part) {
    const ChunkId chunk = *parse_chunk_key(mutation.key);
    if (mutation.value) {
      without_record_.erase(chunk);
    } else {
      without_record_.insert(chunk);
    }
  }
}

void MapImage::end() {
  ASSERT(active_ && waiting_.empty() && preserved_.empty());
  active_ = false;
  std::erase_if(without_record_, [this](ChunkId chunk) { return !changed_.contains(chunk); });
  done_.clear();
  image_clones_.clear();
}

void MapImage::abort() {
  ASSERT(active_);
  active_ = false;
  changed_.merge(done_);
  changed_.merge(waiting_);
  waiting_.clear();
  preserved_.clear();
  done_.clear();
  for (auto& [source, clones] : image_clones_) {
    auto& all = clones_[source];
    all.insert(all.end(), clones.begin(), clones.end());
  }
  image_clones_.clear();
}

}  // namespace cairn::engine
