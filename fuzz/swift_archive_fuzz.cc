// An uploaded tar archive, plain or in gzip. It gives the same entries however its bytes arrive, and each entry has as
// many bytes as its header says.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "gateway/http/testing/string_source.h"
#include "gateway/swift/bulk/gunzip.h"
#include "gateway/swift/bulk/tar_reader.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/testing/test_loop.h"

namespace {

using namespace cairn;

// 64 KiB of gzip may hold 64 MiB, which would only slow the fuzzer down.
constexpr uint64_t kMaxUnpackedBytes = 1 << 20;

struct Memory {
  TestLoop loop;
  Registry registry;
  mem::Arena arena = *mem::Arena::create(1 << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
};

Task<std::string> describe_entries(http::ByteSource* archive) {
  swift::TarReader tar(*archive);
  std::string seen;
  for (uint64_t unpacked = 0;;) {
    const auto next = co_await tar.next_entry();
    if (!next) co_return seen + "malformed";
    if (!*next) co_return seen;
    const swift::TarReader::Entry& entry = **next;
    if (entry.size > kMaxUnpackedBytes || unpacked > kMaxUnpackedBytes) co_return seen;
    unpacked += 512 + entry.size;
    seen += entry.name;
    // The others are left for next_entry() to skip.
    if (entry.type != swift::TarReader::Entry::Type::file) continue;
    std::string content(entry.size + 1, '\0');
    const auto received = co_await http::receive_full(tar, std::as_writable_bytes(std::span(content)));
    if (!received) co_return seen + "truncated";
    ASSERT(*received == entry.size);
    seen += content;
  }
}

std::string unpack(std::string_view bytes, size_t piece) {
  static Memory memory;
  http::testing::StringSource wire(std::string(bytes), piece);
  if (!bytes.starts_with("\x1f\x8b")) return memory.loop.run(&describe_entries, &wire);
  swift::Gunzip gunzip(wire, memory.pool);
  return memory.loop.run(&describe_entries, &gunzip);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  ASSERT(unpack(bytes, SIZE_MAX) == unpack(bytes, 1 + size % 61));
  return 0;
}
