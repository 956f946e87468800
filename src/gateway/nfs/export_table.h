// ExportTable: decides what a client may do in a file system.
//
// It caches each file system's exports without a time limit. A request carries their revision, and the leader rejects
// it if they have changed since. So a change takes effect on all gateways at once.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>

#include "base/log_gate.h"
#include "file/client/file_client.h"
#include "gateway/nfs/group_cache.h"
#include "gateway/nfs/handle.h"
#include "gateway/nfs/rpc.h"

namespace cairn::nfs {

// A client's right to use a file system.
struct Grant {
  Id128 file_system{};
  Id128 handle_key{};
  uint64_t revision = 0;
  bool read_only = false;
  file::Caller caller{};  // after squashing

  Handle handle_of(file::Node node) const { return Handle::make(file_system, handle_key, node); }
  file::Request request(file::Node node, file::Operation operation) const {
    return {.file_system = file_system,
            .node = node,
            .caller = caller,
            .exports_revision = revision,
            .operation = std::move(operation)};
  }
};

class ExportTable {
 public:
  ExportTable(file::FileClient& files, GroupCache::Source cluster_groups)
      : files_(files), groups_(files.loop(), std::move(cluster_groups)) {}

  // None: ask admit().
  std::optional<Grant> admit_from_cache(Id128 file_system, const RpcCall& call);
  // By the exports as they are now. Errors: access_denied, with the reason in the log; stale; unavailable.
  Task<file::FsResult<Grant>> admit(Id128 file_system, const RpcCall& call, client::CallContext context);
  // Checks its signature, or remembers having done so.
  bool is_authentic(const Handle& handle, const Grant& grant);

 private:
  struct Entry {
    file::Config config;
    // By the client's address, without its port. Null: none applies.
    std::map<Host, const file::Export*> by_client{};
  };
  static const file::Export* export_for(Entry& entry, const Address& peer);

  file::FileClient& files_;
  GroupCache groups_;
  std::unordered_map<Id128, Entry> entries_;
  std::array<Handle, 64> authentic_{};
  LogGate refusals_;
};

}  // namespace cairn::nfs
