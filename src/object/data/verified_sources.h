// Finds the right fragments of stripes with a parity mismatch by the ETag, since even a majority can be wrong.
#pragma once

#include <map>
#include <string>

#include "erasure/stripe.h"
#include "object/core.h"
#include "object/records/data_id.h"

namespace cairn::object {

// An object, or one of its parts, in a coded pool.
struct TaggedRun {
  DataRef data;
  std::string etag;  // of the plaintext
  std::string key;   // empty unless it is encrypted
};

// For each mismatched stripe of a run, k positions that decode to the right bytes, or 0 for an ordinary read.
using VerifiedSources = std::map<engine::ChunkId, erasure::Positions>;

// Reads the whole run from one choice of fragments after another, until it matches the ETag; the order and the bound
// are in docs/design/erasure.md. The result includes `stripe`, and has only ordinary reads if the
// ETag is no MD5. Errors: corrupt (no reading matches); those of Stripes::read().
Task<Result<VerifiedSources>> find_verified_sources(Core* core, TaggedRun run, engine::ChunkId stripe,
                                                    CallContext context);

}  // namespace cairn::object
