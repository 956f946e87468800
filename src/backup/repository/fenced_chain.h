// The implementation of Chain, whose header states the invariants.
#pragma once

#include <memory>

#include "backup/repository/bucket.h"
#include "backup/repository/chain.h"

namespace cairn::backup::repo {

Task<Result<std::unique_ptr<Chain>>> open_fenced_chain(Bucket& bucket, StateCell& cell, ChainOwner owner);

}  // namespace cairn::backup::repo
