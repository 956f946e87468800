// RemoteFiles: a FileClient in a process that is no node. It asks one node for the cluster map.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "file/client/file_client.h"
#include "node/remote/remote_cluster.h"
#include "reactor/scope.h"

namespace cairn::node {

class RemoteFiles {
 public:
  using Context = RemoteCluster::Context;
  struct Options {
    Address node;
    std::vector<srpc::SharedKey> keys;
    bool tls = false;
    std::shared_ptr<const srpc::ClientKey> client_key{};
  };

  RemoteFiles(const Context& context, const Options& options);

  // The rest: on the reactor's thread.
  Task<Result<void>> connect();
  file::FileClient& files() { return *files_; }
  Id128 cluster() const { return cluster_.map().cluster; }
  void follow_key_file(const std::string& path) { cluster_.follow_key_file(path); }
  // After connect(). Returns the cause once the client key has been removed or has expired. Errors: the token's.
  Task<Result<std::string>> await_revocation(CancelToken cancel);
  // Also after a failed connect().
  Task<void> close();

 private:
  Task<void> await_format_step();

  Context context_;
  const Address node_;
  RemoteCluster cluster_;
  std::optional<file::FileClient> files_;
  std::optional<Scope> background_;
};

}  // namespace cairn::node
