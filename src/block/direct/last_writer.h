// The direct client that was last allowed to write a volume: "gw/writer/" and the volume's id, in the system group.
//
// A client that is cut off holds its requests without limit. The slot keeps it out only while its successor has a
// session; this record does so for good.
//
// Invariant: the stored generation never decreases, and belongs to one identity.
#pragma once

#include <functional>

#include "block/catalog.h"
#include "block/direct/direct_client.h"

namespace cairn::block {

// For a writer that starts.
Task<Result<uint64_t>> next_writer_generation(client::Client& client, Id128 volume, client::CallContext context);

// For the manager, before it gives the volume to `writer`. False: a later writer has had it.
using StoreBatch = std::function<Task<Result<void>>(kv::Batch)>;
Task<Result<bool>> record_writer(client::Client& client, DirectClient writer, StoreBatch store,
                                 client::CallContext context);

// Adds the removal of the records whose volumes the change removes.
void forget_writers(const CatalogChange& change, kv::Batch& batch);

}  // namespace cairn::block
