// BackChannel: a session's callbacks (RFC 8881 sections 2.10.3 and 20). It uses one slot of one connection.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "gateway/nfs/handle.h"
#include "gateway/nfs/reverse_calls.h"
#include "gateway/nfs/v4/arguments.h"

namespace cairn::nfs::v4 {

struct CallbackResult {
  Code of_compound = Code::ok;
  Code of_sequence = Code::ok;
};
// None: it is malformed.
std::optional<CallbackResult> read_callback_result(std::string_view results);

class BackChannel {
 public:
  BackChannel(Loop& loop, Id128 session, uint32_t minor_version, const ChannelLimits& limits)
      : session_(session), minor_version_(minor_version), limits_(limits), slot_(loop, 1) {}

  void configure(const args::Callbacks& callbacks);
  // Null unbinds it.
  void bind(ReverseCalls* connection);
  bool has_lost_connection() const { return connection_ && !connection_->is_open(); }
  // Only a new session cures that.
  bool has_fault() const { return has_fault_; }
  bool is_up() const;

  // True: the client has accepted it.
  Task<bool> recall(StateId state, Handle handle, CancelToken cancel);

 private:
  const Id128 session_;
  const uint32_t minor_version_;
  const ChannelLimits limits_;
  uint32_t program_ = 0;
  std::optional<std::string> credentials_;  // as in args::Callbacks
  std::shared_ptr<ReverseCalls> connection_;
  Semaphore slot_;
  uint32_t sequence_ = 1;       // of the next call
  bool may_be_replay_ = false;  // a call with that number got no reply
  bool has_fault_ = false;
};

}  // namespace cairn::nfs::v4
