// Verifies the framing of RocksDB's MANIFEST. RocksDB 7.8 takes a record whose length reaches beyond the end of the
// file for a torn write, opens the database as it was before that record, and deletes all newer tables.
#pragma once

#include <string_view>

#include "base/status.h"

namespace cairn::kv {

// `may_be_torn`: a crash can leave part of the last record, as it can in a directory and can't in DeviceFiles. Errors:
// corrupt.
Result<void> check_manifest(std::string_view bytes, bool may_be_torn);

}  // namespace cairn::kv
