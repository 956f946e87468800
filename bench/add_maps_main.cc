// Gives a stopped node's device the metadata of many TiB, without writing any data.
//
//   add_maps DEVICE TIB [--fragments] [--random-checksums]
//
// The chunks belong to no volume or object, and are spread over the shards and their groups. They have 4 MiB each, or
// 1 MiB with --fragments. Their checksums are those of zeroes, so a sparse device passes a scrub. Random checksums give
// the store its real size, 1.2 GiB for each TiB, but need engine.scrub_interval=0.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/big_endian.h"
#include "base/crc32c.h"
#include "base/units.h"
#include "engine/device.h"
#include "engine/disk_file.h"
#include "engine/journal/superblock.h"
#include "engine/maps/chunk_record.h"
#include "engine/maps/stored_index.h"
#include "engine/maps/stored_maps.h"
#include "engine/uring_device.h"
#include "kv/device_files.h"
#include "kv/prefix_store.h"
#include "kv/rocks_store.h"
#include "mem/arena.h"
#include "reactor/offload.h"
#include "reactor/reactor.h"

namespace cairn::engine {
namespace {

struct Request {
  std::string device;
  double tebibytes = 0;
  uint32_t units_per_chunk = kUnitsPerChunk;
  bool has_random_checksums = false;
};

// The id of a chunk of a volume.
struct MadeUpId {
  uint8_t tag = 0xff;
  Be<7> family;
  Be32 version{1};
  Be32 number;
};

class ShardFiller {
 public:
  ShardFiller(const Request& request, const ShardLayout& layout, kv::DeviceFiles& files, kv::OrderedStore& store,
              uint64_t seed)
      : request_(request),
        layout_(layout),
        files_(files),
        store_(store),
        index_(store, chunks_, splits_, layout.unit_count),
        rng_(seed) {}

  Task<Result<void>> fill(uint64_t checkpoint, uint64_t count) {
    constexpr uint64_t kChunksPerWrite = 256;
    CO_TRY(co_await load(checkpoint));
    const uint64_t family = rng_.next() >> 8;
    for (uint64_t number = 0; number < count;) {
      std::vector<kv::Mutation> records;
      std::vector<MapUpdate> updates;
      for (; number < count && records.size() < kChunksPerWrite; ++number) {
        const auto id = std::bit_cast<ChunkId>(MadeUpId{.family = family, .number = static_cast<uint32_t>(number)});
        CO_TRY(const Chunk chunk, make_chunk());
        records.push_back({chunk_key(id), encode_chunk(chunk)});
        updates.push_back(MapUpdate::of(id, chunk, false));
      }
      for (;;) {
        CO_TRY(lend_to_store());
        Result<void> written = index_.write(records, updates);
        if (written) break;
        if (written.code() != Errc::busy) co_return written;
        CO_TRY(co_await store_.flush());
      }
    }
    co_return co_await store_.flush();
  }

 private:
  Task<Result<void>> load(uint64_t checkpoint) {
    CO_TRY(co_await splits_.load(store_));
    CO_TRY(const bool has_index, co_await index_.load(checkpoint));
    if (!has_index) {
      CO_TRY(const StoredMaps page, co_await scan_maps(&store_, std::nullopt));
      if (!page.maps.empty()) co_return Error(Errc::unsupported, "the device has no chunk index: upgrade its cluster");
      CO_TRY(co_await index_.convert(SIZE_MAX));
    }
    const std::string prefix = key_prefix(KeySpace::group_mark);
    CO_TRY(const auto marks, co_await store_.scan({.begin = prefix, .end = kv::prefix_end(prefix)}));
    for (const kv::KeyValue& mark : marks.items) {
      if (const auto group = parse_mark_key(KeySpace::group_mark, mark.key)) groups_.push_back(*group);
    }
    if (groups_.empty()) groups_.emplace_back();
    is_in_store_.resize(layout_.unit_count);
    for (const kv::DeviceExtent& extent : files_.owned()) {
      const uint64_t end = std::min(extent.end(), layout_.unit_offset(Unit(layout_.unit_count)));
      for (uint64_t at = std::max(extent.offset, layout_.data_offset); at < end; at += kUnitBytes) {
        is_in_store_[(at - layout_.data_offset) / kUnitBytes] = true;
      }
    }
    co_return Result<void>{};
  }

  Result<Unit> take_unit() {
    while (next_unit_ < layout_.unit_count) {
      const Unit unit(next_unit_++);
      if (!is_in_store_[unit.value] && index_.references().get(unit) == 0) return unit;
    }
    return Error(Errc::no_space, "the device is too small for so many chunks");
  }

  Result<void> lend_to_store() {
    kv::DeviceExtents extents;
    for (uint64_t units = kv::round_up_to_units(files_.shortfall_bytes()) / kUnitBytes; units > 0; --units) {
      TRY(const Unit unit, take_unit());
      extents.push_back({layout_.unit_offset(unit), kUnitBytes});
    }
    if (!extents.empty()) files_.add_space(extents);
    return {};
  }

  Result<Chunk> make_chunk() {
    Chunk chunk{
        .group = groups_[rng_.below(groups_.size())], .size = request_.units_per_chunk * kUnitBytes, .slots = {}};
    std::vector<UnitSlot>& slots = chunk.slots.change().units;
    slots.resize(request_.units_per_chunk);
    for (UnitSlot& slot : slots) {
      TRY(slot.unit, take_unit());
      slot.present = UINT16_MAX;
      slot.crc.fill(crc_of_zeroes_);
      if (request_.has_random_checksums) rng_.fill(std::as_writable_bytes(std::span(slot.crc)));
    }
    return chunk;
  }

  const Request& request_;
  const ShardLayout layout_;
  const uint32_t crc_of_zeroes_ = crc32c(std::vector<std::byte>(kPageBytes));
  kv::DeviceFiles& files_;
  kv::OrderedStore& store_;
  Splits splits_;
  ChunkIndex chunks_;
  StoredIndex index_;
  SeededRng rng_;
  std::vector<GroupId> groups_;
  std::vector<bool> is_in_store_;
  uint32_t next_unit_ = 0;
};

Task<Result<void>> fill_device(Reactor* reactor, Registry* registry, mem::Pool* pool, Request request) {
  CO_TRY(DiskFile file, DiskFile::open(request.device));
  UringDevice device(*reactor, file, *registry);
  CO_TRY(const DeviceInfo info, co_await open_device({.device = device, .pool = *pool}));
  kv::PosixDevice raw(file.fd());
  // Nobody lends space in the middle of a compaction, so the reserve is large. The node takes the surplus back.
  CO_TRY(const auto files, kv::DeviceFiles::mount(raw, {.device = info.device, .reserve = {256 * kMiB, 1024 * kMiB}}));
  CO_TRY(const auto database, kv::RocksStore::open({.path = request.device,
                                                    .create = false,
                                                    .cache_bytes = 256 * kMiB,
                                                    .write_buffer_bytes = 64 * kMiB,
                                                    .files = files.get()}));
  OffloadPool helpers("add-maps", 1);
  const auto bytes = static_cast<uint64_t>(request.tebibytes * static_cast<double>(kMiB * kMiB));
  const uint64_t count = bytes / kUnitBytes / request.units_per_chunk / info.geometry.shard_count;
  for (uint32_t shard = 0; shard < info.geometry.shard_count; ++shard) {
    CO_TRY(const ShardLayout layout, ShardLayout::of(info.extent(shard)));
    CO_TRY(const Superblock superblock, co_await load_superblock(device, *pool, info.extent(shard)));
    // Entries in the journal may have units that no map references.
    if (!superblock.clean) co_return Error(Errc::invalid_argument, "the node was not stopped cleanly");
    const auto store =
        database->view(fmt::format("s{}/", shard), helpers, *reactor, *registry, fmt::format("shard=\"{}\"", shard));
    ShardFiller filler(request, layout, *files, *store, SystemRng().next());
    CO_TRY(co_await filler.fill(superblock.checkpoint, count));
  }
  fmt::print("added {} chunks\n", count * info.geometry.shard_count);
  co_return Result<void>{};
}

Result<void> run(const std::vector<std::string>& words) {
  const Error usage(Errc::invalid_argument, "usage: add_maps DEVICE TIB [--fragments] [--random-checksums]");
  if (words.size() < 2) return usage;
  char* end = nullptr;
  Request request{.device = words[0], .tebibytes = std::strtod(words[1].c_str(), &end)};
  const bool is_size = *end == '\0' && request.tebibytes > 0 && request.tebibytes <= 1024;
  if (!is_size) return usage;
  for (const std::string& word : std::span(words).subspan(2)) {
    if (word == "--fragments") {
      request.units_per_chunk = kMiB / kUnitBytes;
    } else if (word == "--random-checksums") {
      request.has_random_checksums = true;
    } else {
      return usage;
    }
  }
  SystemRng rng;
  Registry registry;
  TRY(const auto reactor, Reactor::create({.mode = Mode::economy, .rng = rng, .registry = registry}));
  TRY(auto arena, mem::Arena::create(32 * kMiB));
  mem::Pool pool(*reactor, registry, arena.memory(), 0);
  return reactor->run_task(&fill_device, reactor.get(), &registry, &pool, request);
}

}  // namespace
}  // namespace cairn::engine

int main(int argc, char** argv) {
  const auto done = cairn::engine::run({argv + 1, argv + argc});
  if (!done) fmt::print(stderr, "{}\n", done.error().message());
  return done ? 0 : 1;
}
