#include "node/rotation/key_file_watch.h"

#include <filesystem>
#include <optional>
#include <utility>
#include <vector>

#include "reactor/offload.h"
#include "reactor/offload_start.h"
#include "srpc/key_file.h"

namespace cairn::node {

Task<void> watch_key_file(Reactor* reactor, srpc::KeyRing* ring, std::string path, CancelToken cancel) {
  const auto read_keys = [&path] {
    std::error_code ignored;
    // A pipe can be read only once.
    if (!std::filesystem::is_regular_file(path, ignored)) return std::vector<srpc::SharedKey>();
    return srpc::read_key_file(path).value_or(std::vector<srpc::SharedKey>());
  };
  std::optional<OffloadPool> reader;  // a slow system disk must not hold up I/O
  while (co_await reactor->sleep(kKeyFileInterval, cancel)) {
    if (!start_offload_pool(reader, "cairn-key-file", 1)) continue;
    std::vector<srpc::SharedKey> keys = co_await offload(*reader, *reactor, read_keys);
    if (!keys.empty()) ring->replace(std::move(keys));
  }
}

}  // namespace cairn::node
