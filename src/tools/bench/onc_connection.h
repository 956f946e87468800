// OncConnection: the client's end of ONC RPC over TCP (RFC 5531), with any number of calls in flight.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/fd.h"
#include "base/status.h"
#include "reactor/address.h"

namespace cairn::bench {

class OncConnection {
 public:
  struct Program {
    uint32_t number = 0;
    uint32_t version = 0;
    std::string_view name;
  };
  struct Reply {
    uint8_t tag = 0;
    std::string_view results;  // valid until the next receive()
    size_t dropped_bytes = 0;  // of the results, beyond what receive() was told to keep
  };
  static constexpr size_t kMaxReplyBytes = 17 << 20;

  // Calls carry this process's user and group. The source port is below 1024 if the process may bind one, as many
  // exports demand.
  static Result<OncConnection> open(const Address& server, Program program);

  // Queues a call, whose reply has the same tag. `payload` follows the arguments and must live until flush().
  void add(uint8_t tag, uint32_t procedure, std::string_view arguments, std::string_view payload = {});
  Result<void> flush();
  // The next reply among the bytes received so far, of which about `keep_bytes` are kept. Errors: protocol_error, and
  // unsupported or permission_denied if the server rejects the call.
  Result<std::optional<Reply>> receive(size_t keep_bytes);
  // Reads from the socket, after receive() has found nothing. With `sleeps` it waits for a fraction of a second.
  // False: nothing has arrived.
  Result<bool> read_more(bool sleeps);

  // One call and its results, while no other is in flight.
  Result<std::string> call(uint32_t procedure, std::string_view arguments);

 private:
  struct Payload {
    size_t offset = 0;  // in output_
    std::string_view bytes;
  };

  OncConnection(Fd socket, Program program);
  Result<Reply> parse_reply() const;

  Fd socket_;
  Program program_;
  std::string credentials_;
  // It starts at random, or the server would take a call for a retransmission from an earlier run.
  uint32_t sequence_;
  std::string output_;
  std::vector<Payload> payloads_;
  std::vector<iovec> vectors_;
  std::vector<char> input_;
  std::string_view unread_;  // in input_

  // The record that is being received.
  std::string mark_;
  std::string record_;
  size_t record_bytes_ = 0;
  size_t fragment_bytes_left_ = 0;
  bool last_fragment_ = false;
};

}  // namespace cairn::bench
