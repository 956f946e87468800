// The direct client that was last allowed to write a volume: "gw/writer/" and the volume's id, in the system group.
//
// A client that is cut off holds its requests without limit. The slot keeps it out only while its successor has a
// session; this record does so for good.
//
// Invariant: the stored generation never decreases, and belongs to one identity.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "block/catalog.h"
#include "block/direct/direct_client.h"

namespace cairn::block {

Task<Result<std::optional<DirectClient>>> load_last_writer(client::Client& client, Id128 volume,
                                                           client::CallContext context);
// Of GuestOrder's record, which goes with this one.
std::string last_guest_key(Id128 volume);

// For the manager, before it gives the volume to `writer`. False: a later writer has had it.
using StoreBatch = std::function<Task<Result<void>>(kv::Batch)>;
Task<Result<bool>> record_writer(client::Client& client, DirectClient writer, StoreBatch store,
                                 client::CallContext context);

// Adds the removal of the records whose volumes the change removes.
void forget_writers(const CatalogChange& change, kv::Batch& batch);

}  // namespace cairn::block
