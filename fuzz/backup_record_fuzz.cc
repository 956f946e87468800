// The nodes, manifests and chain states of backups. What decodes has exactly one encoding.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "backup/repository/records.h"
#include "backup/tree/node.h"
#include "base/assert.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace repo = cairn::backup::repo;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  if (const auto node = repo::decode_node(bytes)) ASSERT(repo::encode_node(*node) == bytes);
  if (const auto manifest = repo::Manifest::decode(bytes)) ASSERT(manifest->encode() == bytes);
  if (const auto state = repo::ChainState::decode(bytes)) ASSERT(state->encode() == bytes);
  if (const auto id = repo::BackupId::parse(bytes)) ASSERT(id->to_string() == bytes);
  return 0;
}
