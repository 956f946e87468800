// LayeredData: the chunks of one volume as seen through its layers (layer.h), for one reactor.
//
// Layers below the volume's own never change, so what was found in them is remembered. Its own may get chunks from
// other reactors at any time: it is asked first, always, until the chunk has been seen there. No chunk leaves it,
// unless it is the only layer.
//
// A chunk that isn't there may have been lost together with its device (docs/design/devices.md). What is below it, or
// zeroes, would be wrong then: reads and changes answer Errc::corrupt.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/status.h"
#include "block/catalog/records.h"
#include "block/layers/place_cache.h"
#include "client/client.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::block {

class LayeredData {
 public:
  using CallContext = client::CallContext;

  // One for all volumes of a reactor, so that its memory follows neither their number nor their size.
  struct Shared {
    PlaceCache places;
    std::weak_ptr<mem::Buf> zeroes;
    // How many calls the requests that span many chunks or layers may have in flight, beyond one each.
    size_t spare_calls = 256;
  };

  LayeredData(Loop& loop, client::Client& client, mem::Pool& pool, std::shared_ptr<Shared> shared)
      : loop_(loop), client_(client), pool_(pool), shared_(std::move(shared)) {}

  // The volume's own first, then its ancestors, nearest first. While no call is under way.
  void set_layers(std::vector<LayerRecord> layers);
  // The cleaner may empty a layer that stays in the list, once its readers have paused.
  void forget_places() { view_ = shared_->places.new_view(); }
  const std::vector<LayerRecord>& layers() const { return layers_; }

  // Exactly range.length bytes.
  Task<Result<mem::BufChain>> read(uint32_t chunk, engine::Extent range, CallContext context);
  // No other layer counts for the chunk any more, as with most: it can be read from the own one without read(). Where
  // that fails or gives too little, complete() makes of it what read() would have.
  bool is_settled(uint32_t chunk) const { return single() || known(chunk) == 0 || known(chunk) == layers_.size(); }
  Result<mem::BufChain> complete(uint32_t chunk, Result<mem::BufChain> read, size_t length);
  // Those of the chunks from `first` to `last` that don't read as zeroes for want of data, ascending.
  Task<Result<std::vector<uint32_t>>> present(uint32_t first, uint32_t last, CallContext context);
  // What read() would take it from; none: it reads as zeroes.
  Task<Result<std::optional<engine::ChunkId>>> visible_chunk(uint32_t chunk, CallContext context);
  // The id to change the chunk under, if that is known without asking.
  std::optional<engine::ChunkId> known_own_chunk(uint32_t chunk) const;
  // The same, from now on.
  Task<Result<engine::ChunkId>> own_chunk(uint32_t chunk, CallContext context);
  // The chunk, which is present, reads as zeroes, and its space is free.
  Task<Result<void>> drop(uint32_t chunk, CallContext context);

 private:
  using Place = PlaceCache::Place;
  static constexpr Place kUnknown = PlaceCache::kUnknown;

  struct Found {
    Place place = 0;  // the number of layers: none has it
    mem::BufChain data;
  };
  Task<Result<Found>> find(uint32_t chunk, engine::Extent range, CallContext context);
  // The first layer from `from` on that may have the chunk, or the last layer. It asks many layers at a time.
  Task<Place> skip_absent(uint32_t chunk, Place from, CallContext context);
  // Lowers `nearest` to `place` unless that layer certainly lacks the chunk.
  Task<Result<void>> probe(uint32_t chunk, Place place, Place* nearest, CallContext context);
  Place known(uint32_t chunk) const { return shared_->places.find(current_view(), chunk); }
  // A group that has gone back may have lost a clone, so that an ancestor has the chunk again.
  uint64_t current_view() const;
  void note(uint32_t chunk, Place place);
  bool may_be_lost(Place place, uint32_t chunk) const;
  Task<Result<void>> check_own(uint32_t chunk, CallContext context);
  bool single() const { return layers_.size() == 1; }
  Result<void> fill_with_zeroes(mem::BufChain& data, size_t size);

  Loop& loop_;
  client::Client& client_;
  mem::Pool& pool_;
  std::vector<LayerRecord> layers_;
  std::shared_ptr<Shared> shared_;
  mutable uint64_t view_ = 0;
  mutable uint64_t view_epoch_ = 0;  // of the last cluster map that was searched for losses
  std::shared_ptr<mem::Buf> zeroes_;
};

}  // namespace cairn::block
