// Corruption in the data directory, and its repair from the node records on the devices. Everything here blocks.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"
#include "node/store/node_record.h"

namespace cairn::node {

// Operators edit some of NodeRecord::kFileNames, so those can't have checksums. One counts as corrupt if the disk can't
// read it, if it is not text or not JSON any more, or if it differs from its last copy in a single bit.
bool is_corrupt_file(std::string_view name, const Result<std::string>& content, std::string_view last_copy);

// Restores the corrupt ones, and keeps each as NAME.corrupt. Does nothing if `record` is another node's.
Result<void> repair_directory_files(const std::string& directory, const NodeRecord& record);

// Renames a corrupt `store` to `store.corrupt`, so that the start makes a new one. Only for a node whose devices are
// all present and self-contained. Of a large store it verifies only the node's own keys, unless request_store_check()
// came before.
Result<void> set_aside_corrupt_store(const std::string& directory);
Result<void> request_store_check(const std::string& directory);

}  // namespace cairn::node
