#include "block/layers/layered_data.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "block/layers/mapped_chunks.h"
#include "block/parallel_calls.h"
#include "client/losses.h"

namespace cairn::block {

using engine::ChunkId;
using engine::Extent;

namespace {

// More are asked for together.
constexpr uint32_t kFewChunks = 16;
// A search asks so many layers one by one, and then batches that double in size.
constexpr size_t kLayersAskedInTurn = 8;

Error lost(client::Client& client) {
  client.note_lost_data();
  return {
      Errc::corrupt,
      "this range of the volume may have been lost with a device: run `cairn volume accept-loss` to read it as zeroes"};
}

}  // namespace

void LayeredData::set_layers(std::vector<LayerRecord> layers) {
  ASSERT(!layers.empty());
  layers_ = std::move(layers);
  view_ = shared_->places.new_view();
}

uint64_t LayeredData::current_view() const {
  const uint64_t before = std::exchange(view_epoch_, client_.epoch());
  if (before != view_epoch_ && client::last_loss(client_, layers_.front().id.pool()) > before)
    view_ = shared_->places.new_view();
  return view_;
}

void LayeredData::note(uint32_t chunk, Place place) {
  if (!single()) shared_->places.put(view_, chunk, place);
}

bool LayeredData::may_be_lost(Place place, uint32_t chunk) const {
  const LayerRecord& layer = layers_[place];
  return client_.lost_chunks(client_.group_of_chunk(layer.id.chunk(chunk))) > layer.since;
}

Task<Result<void>> LayeredData::probe(uint32_t chunk, Place place, Place* nearest, CallContext context) {
  const auto read = co_await client_.chunk_read(layers_[place].id.chunk(chunk), 0, 0, context);
  if (read.code() != Errc::not_found || may_be_lost(place, chunk)) *nearest = std::min(*nearest, place);
  co_return Result<void>{};
}

Task<LayeredData::Place> LayeredData::skip_absent(uint32_t chunk, Place from, CallContext context) {
  auto nearest = static_cast<Place>(layers_.size() - 1);
  const auto call = [&](Place place) { return probe(chunk, place, &nearest, context); };
  while (from < nearest) {
    const size_t borrowed = std::min({size_t{from}, size_t{nearest} - from - 1, shared_->spare_calls});
    shared_->spare_calls -= borrowed;
    ParallelCalls calls(loop_);
    for (size_t i = 0; i <= borrowed; ++i) calls.start(call, from++);
    (void)co_await calls.join();
    shared_->spare_calls += borrowed;
  }
  co_return nearest;
}

Task<Result<LayeredData::Found>> LayeredData::find(uint32_t chunk, Extent range, CallContext context) {
  const Place before = known(chunk);
  Found found;
  for (; found.place < layers_.size(); ++found.place) {
    // Between the own layer and the one that had it last time, there is nothing.
    if (found.place == 1 && before != kUnknown && before > 0) found.place = before;
    if (found.place == layers_.size()) break;
    if (found.place == kLayersAskedInTurn && before == kUnknown)
      found.place = co_await skip_absent(chunk, found.place, context);
    // A leader takes each layer in which a read misses for a volume (replica::UsageMeter), unless the read is empty.
    if (found.place > 0 && before == kUnknown && range.length > 0 && layers_.front().id.window()) {
      Place nearest = kUnknown;
      CO_TRY(co_await probe(chunk, found.place, &nearest, context));
      if (nearest == kUnknown) continue;
    }
    auto data = co_await client_.chunk_read(layers_[found.place].id.chunk(chunk), range.offset, range.length, context);
    if (data) {
      found.data = *std::move(data);
      break;
    }
    if (data.code() != Errc::not_found) co_return std::move(data).error();
    if (may_be_lost(found.place, chunk)) co_return lost(client_);
  }
  note(chunk, found.place);
  co_return found;
}

Task<Result<mem::BufChain>> LayeredData::read(uint32_t chunk, Extent range, CallContext context) {
  CO_TRY(Found found, co_await find(chunk, range, context));
  if (found.data.size() < range.length) CO_TRY(fill_with_zeroes(found.data, range.length));
  co_return std::move(found.data);
}

Result<mem::BufChain> LayeredData::complete(uint32_t chunk, Result<mem::BufChain> read, size_t length) {
  if (read.code() == Errc::not_found) {
    if (may_be_lost(0, chunk)) return lost(client_);
    read = mem::BufChain();
  }
  if (read) TRY(fill_with_zeroes(*read, length));
  return read;
}

Task<Result<std::vector<uint32_t>>> LayeredData::present(uint32_t first, uint32_t last, CallContext context) {
  std::vector<uint32_t> chunks;
  // A listing asks every group, so in a large cluster it is cheaper to ask for each chunk.
  const bool are_few = last - first < kFewChunks || uint64_t{last - first} * layers_.size() < client_.group_count();
  Result<std::vector<uint32_t>> listed;
  if (!are_few) listed = co_await mapped_chunks(client_, layers_, {first, last}, context);
  // A client key may not list chunks.
  if (are_few || listed.code() == Errc::permission_denied) {
    for (uint32_t chunk = first; chunk <= last; ++chunk) {
      const auto found = co_await find(chunk, {}, context);
      if (!found && found.code() != Errc::corrupt) co_return found.error();
      if (!found || found->place < layers_.size()) chunks.push_back(chunk);
    }
    co_return chunks;
  }
  CO_TRY(const std::vector<uint32_t> mapped, std::move(listed));
  const auto groups = client_.all_groups();
  const uint64_t since = std::ranges::min(layers_, {}, &LayerRecord::since).since;
  if (std::ranges::all_of(groups, [&](auto group) { return client_.lost_chunks(group) <= since; })) co_return mapped;
  for (uint32_t chunk = first, next = 0; chunk <= last; ++chunk) {
    const bool is_mapped = next < mapped.size() && mapped[next] == chunk;
    if (is_mapped) ++next;
    bool present = is_mapped;
    for (Place place = 0; place < layers_.size() && !present; ++place) present = may_be_lost(place, chunk);
    if (present) chunks.push_back(chunk);
  }
  co_return chunks;
}

Task<Result<std::optional<ChunkId>>> LayeredData::visible_chunk(uint32_t chunk, CallContext context) {
  CO_TRY(const Found found, co_await find(chunk, {}, context));
  co_return found.place < layers_.size() ? std::optional(layers_[found.place].id.chunk(chunk)) : std::nullopt;
}

Task<Result<void>> LayeredData::check_own(uint32_t chunk, CallContext context) {
  auto found = co_await client_.chunk_read(layers_.front().id.chunk(chunk), 0, 0, context);
  if (found.code() == Errc::not_found) co_return lost(client_);
  if (!found) co_return std::move(found).error();
  co_return Result<void>{};
}

std::optional<ChunkId> LayeredData::known_own_chunk(uint32_t chunk) const {
  if (!is_settled(chunk) || may_be_lost(0, chunk)) return std::nullopt;
  return layers_.front().id.chunk(chunk);
}

Task<Result<ChunkId>> LayeredData::own_chunk(uint32_t chunk, CallContext context) {
  const ChunkId own = layers_.front().id.chunk(chunk);
  // A change of what isn't there makes a new chunk, of zeroes but for what is changed.
  if (may_be_lost(0, chunk)) CO_TRY(co_await check_own(chunk, context));
  if (is_settled(chunk)) co_return own;
  const Place before = known(chunk);
  for (Place below = before == kUnknown ? 1 : before; below < layers_.size(); ++below) {
    if (below == kLayersAskedInTurn && before == kUnknown) below = co_await skip_absent(chunk, below, context);
    auto cloned = co_await client_.chunk_clone(layers_[below].id.chunk(chunk), own, context);
    if (cloned || cloned.code() == Errc::already_exists) {
      note(chunk, 0);
      co_return own;
    }
    if (cloned.code() != Errc::not_found) co_return std::move(cloned).error();
    if (may_be_lost(below, chunk)) co_return lost(client_);
  }
  // No other reactor can clone it either.
  note(chunk, static_cast<Place>(layers_.size()));
  co_return own;
}

Task<Result<void>> LayeredData::drop(uint32_t chunk, CallContext context) {
  // An ancestor's would show through.
  CO_TRY(const ChunkId own, co_await own_chunk(chunk, context));
  if (single()) co_return co_await client_.chunk_delete(own, context);
  co_return co_await client_.chunk_discard(own, {0, engine::kChunkBytes}, context);
}

// The same zeroes again and again: nobody changes what was read.
Result<void> LayeredData::fill_with_zeroes(mem::BufChain& data, size_t size) {
  if (!zeroes_) zeroes_ = shared_->zeroes.lock();
  if (!zeroes_) {
    TRY(mem::Buf zeroes, pool_.try_alloc(engine::kUnitBytes, mem::Purpose::internal));
    std::memset(zeroes.writable(), 0, zeroes.size());
    shared_->zeroes = zeroes_ = std::make_shared<mem::Buf>(std::move(zeroes));
  }
  while (data.size() < size) {
    mem::Buf piece = *zeroes_;
    piece.truncate(std::min(piece.size(), size - data.size()));
    data.append(std::move(piece));
  }
  return {};
}

}  // namespace cairn::block
