// Reads a file's mappings from its group, on any node. Unlike a read of the file, this works without its chunks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "file/client/file_client.h"
#include "file/types.h"

namespace cairn::file {

// `key` is the live key, also for a value that only snapshots have.
using RecordVisitor = std::function<Result<void>(std::string_view key, const kv::KeyValue& record)>;
// Visits the live records whose keys begin with `prefix`, and then their earlier values.
Task<Result<void>> visit_records(FileClient& files, Id128 file_system, std::string prefix, RecordVisitor visit,
                                 CancelToken cancel);

struct StoredFile {
  struct Extent {
    Id128 chunk{};  // zero: the data is inline
    uint32_t length = 0;
    uint64_t allocated = 0;
  };

  // A file that has been removed has no extents.
  static Task<Result<StoredFile>> load(FileClient& files, Id128 file_system, Node node, CancelToken cancel);

  Attributes attributes{};
  std::map<uint64_t, Extent> extents{};  // by offset; none is empty
};

}  // namespace cairn::file
