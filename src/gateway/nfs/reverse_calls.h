// ReverseCalls: this server's calls on a connection that a client has made. It may outlive the connection.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "gateway/nfs/rpc.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::nfs {

class ReverseCalls : public std::enable_shared_from_this<ReverseCalls> {
 public:
  // `send` gets whole records, until close().
  ReverseCalls(Loop& loop, std::function<void(std::string)> send) : loop_(loop), send_(std::move(send)) {}

  // Returns the results. Errors: closed, protocol_error (it was refused), the token's.
  Task<Result<std::string>> call(RemoteProcedure procedure, std::string auth_sys, std::string arguments,
                                 CancelToken cancel);
  // False: the record is no reply to one of these calls.
  bool deliver(std::string_view record);
  void close();
  bool is_open() const { return send_ != nullptr; }

 private:
  struct Pending {
    Event done;
    Result<std::string> results;
  };

  Loop& loop_;
  std::function<void(std::string)> send_;
  uint32_t last_xid_ = 0;
  std::map<uint32_t, Pending*> pending_;
};

}  // namespace cairn::nfs
