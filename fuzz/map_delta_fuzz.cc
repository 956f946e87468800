// Deltas of the cluster map. What is accepted must be a valid map, to which a delta of our own leads as well.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "control/map_delta.h"
#include "control/pools.h"
#include "control/sealed.h"

namespace cairn::control {
namespace {

ClusterMap make_base() {
  ClusterMap map = *make_single_node_map({{1}}, {.id = {{2}}, .name = "node", .address = "address"},
                                         {{.id = {{3}}, .node = {{2}}, .shards = 2}}, 4);
  return map;
}

// The seal's checksum would keep the fuzzer out, so it writes what is inside.
void run(std::string_view input) {
  static const ClusterMap kBase = make_base();
  (void)apply_update(kBase, input);
  const auto next = apply_update(kBase, seal(0x73, 1, input));
  if (!next || !*next) return;
  ASSERT(ClusterMap::decode((*next)->encode()).value() == **next);
  ASSERT(apply_update(kBase, diff(kBase, **next)).value() == *next);
}

}  // namespace
}  // namespace cairn::control

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::control::run({reinterpret_cast<const char*>(data), size});
  return 0;
}
