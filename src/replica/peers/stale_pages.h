// All contents of a page that ends in its own CRC32C have the same checksum. Only a copy that has the chunk's last
// change may repair such a page.
#pragma once

#include <cstdint>

#include "replica/group.h"

namespace cairn::replica {

// Whether it is the checksum of a page that ends in its own CRC32C, or whose sectors do. The seed and the final XOR may
// each be zero or all ones. A page of zeroes is such a page.
bool is_crc_residue(uint32_t page_crc);

// An index of the group's log that is not before the chunk's last change on this replica, which must have a log.
raft::Index last_change_bound(const Group& group, engine::ChunkId chunk);

}  // namespace cairn::replica
