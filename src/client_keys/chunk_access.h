// What a call does with a chunk.
#pragma once

#include <cstdint>

namespace cairn::client_keys {

enum class ChunkAccess : uint8_t {
  wait,  // for its writes in flight; reveals only whether it exists
  read,
  write,
};

}  // namespace cairn::client_keys
