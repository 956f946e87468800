// The direct client that was last allowed to write a volume: "gw/writer/" and the volume's id, in the system group.
//
// A client that is cut off holds its requests without limit. The slot keeps it out only while its successor has a
// session; this record does so for good.
//
// Invariant: the stored generation never decreases, and belongs to one identity.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "block/catalog.h"
#include "block/direct/direct_client.h"

namespace cairn::block {

// Each loss of the system group skips so many. The copy of a ticket in file locks has only 32 bits for the generation.
inline constexpr uint64_t kGenerationsPerLoss = uint64_t{1} << 20;
// Daemons and guests of lower generations are refused, because a recovery may have lost the record of their successor.
uint64_t generation_floor(const client::Client& client);

Task<Result<std::optional<DirectClient>>> load_last_writer(client::Client& client, Id128 volume,
                                                           client::CallContext context);
// Of GuestOrder's records, which go with this one.
std::string last_guest_key(Id128 volume);
std::string handover_key(Id128 volume);
// Of the last writer itself.
std::string writer_key(Id128 volume);

// For the manager, before it gives the volume to `writer`. False: a later writer may have had it.
using StoreBatch = std::function<Task<Result<void>>(kv::Batch)>;
Task<Result<bool>> record_writer(client::Client& client, DirectClient writer, StoreBatch store,
                                 client::CallContext context);

// Adds the removal of the records whose volumes the change removes.
void forget_writers(const CatalogChange& change, kv::Batch& batch);

}  // namespace cairn::block
