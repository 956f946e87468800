#include "restore/archive.h"

#include <utility>

#include "base/assert.h"

namespace cairn::restore {
namespace {

constexpr size_t kPieceBytes = 4096;
constexpr size_t kPieceSuffixBytes = 3;
static_assert(kPieceBytes <= backup::kMaxValueBytes);

std::string piece_key(Section section, const std::string& name, size_t offset) {
  const size_t index = offset / kPieceBytes;
  return std::to_underlying(section) + name + '\0' + static_cast<char>(index >> 8) + static_cast<char>(index);
}

}  // namespace

Task<Result<uint64_t>> write_archive(const Archive& archive, backup::TreeWriter& tree) {
  std::map<std::string, std::string_view> pieces;
  uint64_t bytes = 0;
  for (const auto& [section, records] : archive) {
    for (const auto& [name, record] : records) {
      ASSERT(record.size() / kPieceBytes <= UINT16_MAX);
      bytes += record.size();
      for (size_t offset = 0; offset == 0 || offset < record.size(); offset += kPieceBytes)
        pieces.emplace(piece_key(section, name, offset), std::string_view(record).substr(offset, kPieceBytes));
    }
  }
  std::string gap;
  for (const auto& [key, piece] : pieces) {
    if (gap < key) CO_TRY(co_await tree.erase({gap, key}));
    CO_TRY(co_await tree.put(key, std::string(piece), ""));
    gap = key + '\0';
  }
  CO_TRY(co_await tree.erase({.begin = gap}));
  co_return bytes;
}

Task<Result<Archive>> read_archive(backup::TreeReader& tree) {
  const auto malformed = [] { return Error(Errc::corrupt, "the saved configuration has a malformed key"); };
  Archive archive;
  const auto cursor = tree.scan({});
  for (;;) {
    CO_TRY(const auto entries, co_await cursor->next());
    if (entries.empty()) co_return archive;
    for (const backup::Entry& entry : entries) {
      if (entry.key.size() <= kPieceSuffixBytes) co_return malformed();
      const auto section = static_cast<Section>(entry.key.front());
      const std::string name = entry.key.substr(1, entry.key.size() - 1 - kPieceSuffixBytes);
      std::string& record = archive[section][name];
      if (entry.key != piece_key(section, name, record.size())) co_return malformed();
      record += entry.value;
    }
  }
}

}  // namespace cairn::restore
