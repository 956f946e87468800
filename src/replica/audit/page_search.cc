#include "replica/audit/page_search.h"

#include <algorithm>
#include <optional>
#include <span>
#include <vector>

#include "base/crc32c.h"
#include "mem/copy.h"
#include "replica/groups/parent_search.h"

namespace cairn::replica {
namespace {

// Where the entry's payload has the byte at `offset` of its chunk.
std::optional<size_t> offset_in_payload(const engine::Entry& entry, uint32_t offset) {
  const engine::Extent whole{entry.offset, entry.length};
  size_t before = 0;
  for (const engine::Extent& extent :
       entry.kind == engine::EntryKind::chunk_write ? std::span(&whole, 1) : std::span(entry.extents)) {
    if (offset >= extent.offset && offset < extent.end()) return before + (offset - extent.offset);
    before += extent.length;
  }
  return std::nullopt;
}

// Fills `page` from `offset` on, and with zeroes where the data ends. Returns whether it then has the checksum.
Result<bool> fill_and_compare(mem::Pool& pool, const Result<mem::BufChain>& data, size_t offset, mem::Buf& page,
                              uint32_t crc) {
  if (data.code() == Errc::not_found || data.code() == Errc::corrupt) return false;
  if (!data) return data.error();
  std::span<std::byte> rest = page.writable_bytes();
  data->slice(offset, std::min(rest.size(), data->size() - offset)).for_each([&](std::span<const std::byte> bytes) {
    mem::copy_payload(pool.copied(), rest.first(bytes.size()), bytes);
    rest = rest.subspan(bytes.size());
  });
  std::ranges::fill(rest, std::byte{0});
  return crc32c(page.bytes()) == crc;
}

}  // namespace

Task<Result<mem::Buf>> find_page(engine::Shard* shard, engine::ChunkId chunk, engine::CorruptPage wanted,
                                 bool* is_from_chunk, CancelToken token) {
  const uint32_t offset = wanted.page * engine::kPageBytes;
  CO_TRY(mem::Buf page, co_await shard->pool().alloc(engine::kPageBytes, mem::Purpose::client, token));
  // The shard may forget these entries during a read.
  for (size_t left = shard->recovered().size(); left > 0 && left <= shard->recovered().size(); --left) {
    const engine::Entry& entry = shard->recovered()[left - 1];
    const std::optional<size_t> at = entry.chunk == chunk ? offset_in_payload(entry, offset) : std::nullopt;
    if (!at) continue;
    const auto data = co_await shard->read_payload(entry.group, entry.index, token);
    CO_TRY(const bool matches, fill_and_compare(shard->pool(), data, *at, page, wanted.crc));
    if (matches) co_return page;
  }
  const std::vector<engine::ChunkId> versions = co_await nearest_versions(shard, chunk);
  for (const engine::ChunkId& version : versions) {
    const auto data = co_await shard->read(version, offset, engine::kPageBytes, token, mem::Purpose::request);
    CO_TRY(const bool matches, fill_and_compare(shard->pool(), data, 0, page, wanted.crc));
    *is_from_chunk = matches && version == chunk;
    if (matches) co_return page;
  }
  co_return mem::Buf();
}

}  // namespace cairn::replica
