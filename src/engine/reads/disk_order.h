// Device reads in the order of their addresses, which spares a hard disk most seeks in a fragmented chunk.
#pragma once

#include <cstdint>
#include <vector>

#include "engine/reads/read_plan.h"
#include "mem/buf_chain.h"

namespace cairn::engine {

struct DeviceRead {
  uint64_t offset = 0;
  mem::BufChain memory;
};

// The requests that fill `memory` with the plan's device and journal pieces. Adjacent pieces share a request.
// With a `scratch` buffer, requests also read the small gaps between pieces into it, and must run one at a time.
std::vector<DeviceRead> reads_in_disk_order(const ShardLayout& layout, const ReadPlan& plan,
                                            const mem::BufChain& memory, const mem::Buf& scratch = {});

}  // namespace cairn::engine
