#include "srpc/testing/methods.h"

namespace cairn::srpc::testing {

void fill_pattern(std::span<std::byte> out, size_t offset) {
  for (std::byte& byte : out) byte = pattern(offset++);
}

}  // namespace cairn::srpc::testing
