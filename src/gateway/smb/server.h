// Server: a node's SMB service. While there are shares, it runs the sandbox with Samba and keeps its plan current.
//
// It lives on the reactor of the admin API. A change through this node takes effect at once, and one through another
// node when the catalog is next read. While the catalog can't be read, the last plan stays in effect.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "cluster/etcd/child_process.h"
#include "file/client/file_client.h"
#include "gateway/smb/plan.h"
#include "object/directory.h"
#include "reactor/address.h"
#include "reactor/offload.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::smb {

class PartitionWatch;

class Server {
 public:
  // All outlive stop().
  struct Context {
    Reactor& reactor;
    file::FileClient& files;
    object::Directory& users;
    std::function<const control::ClusterMap&()> map;
  };
  struct Options {
    bool enabled = true;
    std::string data_directory;  // absolute
    Id128 node;
    Address address;
    Address srpc_address;
    Address ctdb_address;  // port 0: any
    bool requires_signing = false;
  };
  enum class State : uint8_t { off, idle, starting, serving, failed };
  struct Status {
    State state = State::idle;
    std::string problem{};
    ControllerState controller = ControllerState::unknown;
  };

  Server(Context context, Options options);

  Task<Result<void>> start();
  // When it returns, no process of Samba is left.
  Task<Result<void>> stop();

  const Status& status() const { return status_; }
  const Address& address() const { return options_.address; }
  // Whether this node could serve a share; in a cluster, also if it is not meant to. Errors say what is missing.
  Task<Result<void>> check();
  // For a cluster that has had no shares.
  Result<uint16_t> choose_ctdb_port() const;
  // After a change of the catalog: returns when it is in effect on this node, has failed, or is taking too long.
  Task<void> refresh();

 private:
  Site current_site() const;
  Task<void> run();
  Task<void> watch_partitions();
  Task<void> check_partition(PartitionWatch& watch, Site site);
  Task<Result<void>> read_catalog();
  // Sets its shares and groups.
  Task<Result<void>> resolve_shares(Plan& plan, client::CallContext call);
  Result<void> start_thread();

  // On that thread.
  Result<void> check_machine(const Site& site);
  Status apply(const Plan& plan);
  Result<void> start_sandbox(const Plan& plan, const std::string& encoded);
  void stop_sandbox();

  const Context context_;
  const Options options_;
  const std::string directory_;
  Scope background_;
  Event wake_;
  uint64_t refreshes_wanted_ = 1;
  uint64_t refreshes_done_ = 0;
  uint32_t waiters_ = 0;
  Status status_;
  Plan plan_;
  std::string partition_;      // see PartitionWatch::problem
  std::string resolved_head_;  // the record from which the plan's shares come
  Time next_user_check_{};

  // Made when it is first needed. The sandbox is its child, and so dies with it.
  std::optional<OffloadPool> thread_;
  SystemClock clock_;
  cluster::ChildProcess sandbox_;
  std::optional<Site> running_site_;
  std::string written_plan_;
  std::string last_failure_;  // until a sandbox serves again
  Time next_start_{};
};

std::string_view name_of(Server::State state);

}  // namespace cairn::smb
