// The file table with its redundancy, and RocksDB's manifest: a table that decodes survives encoding, and a manifest
// that is whole is also acceptable after a crash.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "kv/file_table.h"
#include "kv/integrity/manifest_check.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn::kv;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  ASSERT(check_manifest(bytes, true) || !check_manifest(bytes, false));
  const auto table = FileTable::decode(bytes, 1);
  if (!table) return 0;
  const std::string encoded = table->encode(1);
  ASSERT(FileTable::decode(encoded, 1).value().encode(1) == encoded);
  return 0;
}
