// What an NFSv3 call asks for, in the file system's terms.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "file/protocol.h"

namespace cairn::nfs::v3 {

// The views point into the call.
struct Arguments {
  std::string_view handle{};
  // Of a LINK's file or a RENAME's destination, whose node is still missing in the operation.
  std::optional<std::string_view> other_handle{};
  file::Operation operation{};  // unless it is a READ or a WRITE
  bool changes = false;
  uint64_t offset = 0;
  uint32_t count = 0;       // bytes to read, write or list; or the rights that ACCESS asks about
  uint32_t data_bytes = 0;  // that a WRITE says it has
  bool unstable = false;    // of a WRITE
};

// None: they are malformed.
std::optional<Arguments> read_arguments(uint32_t procedure, std::string_view bytes);

}  // namespace cairn::nfs::v3
