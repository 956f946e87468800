// One kind of NFS operation at a queue depth, on one connection.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "tools/bench/measured.h"
#include "tools/bench/onc_connection.h"

namespace cairn::bench {

enum class NfsOperation : uint8_t { read, write, create, lookup, stat, readdir, readdirplus, unlink };
inline constexpr std::array<std::string_view, 8> kNfsOperationNames = {"read", "write",   "create",      "lookup",
                                                                       "stat", "readdir", "readdirplus", "unlink"};
inline constexpr uint32_t kMaxNfsDepth = 256;

constexpr std::string_view nfs_operation_name(NfsOperation operation) {
  return kNfsOperationNames[static_cast<size_t>(operation)];
}
constexpr bool moves_data(NfsOperation operation) {
  return operation == NfsOperation::read || operation == NfsOperation::write;
}
constexpr bool lists_directory(NfsOperation operation) {
  return operation == NfsOperation::readdir || operation == NfsOperation::readdirplus;
}

// An item is a block of the file, or a numbered file in the directory.
struct NfsLoad {
  enum class Order : uint8_t {
    random,      // for `seconds`
    sequential,  // for `seconds`, around and around
    once_up,     // each item once, however long it takes
    once_down,
  };

  NfsOperation operation = NfsOperation::read;
  std::string handle;  // of the file or the directory
  uint64_t first_item = 0;
  uint64_t items = 1;
  Order order = Order::random;
  uint32_t block_bytes = 0;
  uint32_t depth = 1;
  double seconds = 0;
  bool sleeps = false;
  bool ignores_missing = false;
  // Asked a few times a second. If it returns true, the load ends with Errc::cancelled.
  std::function<bool()> interrupted{};
};

struct NfsMeasured : Measured {
  uint64_t started = 0;  // operations, including those that failed
  uint64_t entries = 0;  // listed
};

// Names are in no order, so that no server gains from appending to its index.
std::string numbered_file_name(uint64_t number);

// After a failed operation it starts no more, and awaits those in flight. `measured` is filled in either way.
Result<void> run_nfs_load(OncConnection& connection, const NfsLoad& load, NfsMeasured& measured);

}  // namespace cairn::bench
