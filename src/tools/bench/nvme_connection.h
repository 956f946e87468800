// NvmeConnection: a host's end of one NVMe/TCP queue. Set-up waits; then the caller polls, with plain non-blocking
// calls, because what is measured shouldn't contain a wake-up.
//
// Nothing that a target sends is taken on trust: a PDU of a wrong length or kind is an error.
#pragma once

#include <sys/uio.h>

#include <span>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/status.h"
#include "base/time.h"
#include "gateway/nvmf/pdu.h"
#include "gateway/nvmf/wire_bytes.h"
#include "reactor/address.h"

namespace cairn::bench {

class NvmeConnection {
 public:
  using Bytes = std::vector<std::byte>;

  // Connected, and agreed on the protocol.
  static Result<NvmeConnection> open(const Address& target);

  // A command, with its data in the capsule if there is any. Queued until flush(); data aren't copied, and must stay
  // until then.
  void add(const nvmf::Command& command, std::span<const std::byte> data);
  // What the target asked for, in as many PDUs as it wants.
  void add_data(const nvmf::DataHeader& r2t, std::span<const std::byte> data);
  Result<void> flush();

  // Takes what has come, and gives each header to `handle`, which returns Result<void>; payload is passed over.
  // False: nothing had come.
  template <typename Handle>
  Result<bool> poll(Handle&& handle) {
    TRY(const bool more, receive_some());
    while (more) {
      TRY(const bool whole, next_header());
      if (!whole) break;
      TRY(handle(header_));
    }
    return more;
  }

  // Sleeps until one of them has something to take, or for `most`.
  static void wait_for_any(std::span<const NvmeConnection> connections, Duration most);

  struct Reply {
    uint64_t result = 0;
    Bytes data{};
  };
  // One command alone, while nothing else is under way: `out` goes along, or up to `wanted` bytes come back.
  Result<Reply> call(nvmf::Command command, const Bytes& out, uint32_t wanted);

 private:
  explicit NvmeConnection(Fd socket);
  Result<void> agree();
  Result<void> send(std::span<iovec> vectors);
  // Waits for all of it.
  Result<void> receive(std::span<std::byte> into);
  Result<Bytes> receive_pdu();
  Result<bool> receive_some();
  // Sets header_, and skips what follows it.
  Result<bool> next_header();

  Fd socket_;
  Bytes output_;  // headers
  struct Payload {
    size_t at = 0;  // of output_, where it belongs
    std::span<const std::byte> bytes;
  };
  std::vector<Payload> payloads_;
  std::vector<iovec> vectors_;  // for flush()
  Bytes input_;
  uint32_t max_data_ = 0;  // that the target takes in one PDU
  size_t begin_ = 0;
  size_t end_ = 0;
  size_t skip_ = 0;  // of a payload that is still to come
  nvmf::DataHeader header_;
};

// "command 7fh failed with status 182h: ...", and what to do about it. `result` is the completion's.
Error status_error(std::string_view what, uint16_t status, uint64_t result = 0);

}  // namespace cairn::bench
