// The check of a metadata store's files: roots, file table, every page of every file, and their redundancy.
#pragma once

#include <string>
#include <vector>

#include "kv/device_files.h"
#include "kv/rocks_store.h"

namespace cairn::inspect {

// `files` is null if the device has none, and `store` if it can't be opened. Returns a sentence for each problem.
std::vector<std::string> check_store(kv::DeviceFiles* files, const kv::RocksStore* store);

}  // namespace cairn::inspect
