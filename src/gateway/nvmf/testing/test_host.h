// TestHost: the other end of a connection, for tests: a small initiator that can also send what no host should.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "gateway/nvmf/pdu.h"
#include "gateway/nvmf/pdu_reader.h"
#include "reactor/loop.h"
#include "reactor/stream.h"
#include "reactor/task.h"
#include "srpc/tls/tls_context.h"

namespace cairn::nvmf {

struct TestHostOptions {
  Digests digests{};
  uint8_t alignment = 0;
  bool flow_control = true;
  std::string nqn = "nqn.2014-08.org.nvmexpress:uuid:host";
  uint8_t id = 1;  // each byte of its identifier
  uint32_t keep_alive_ms = 0;
  uint32_t entries = 32;
  std::string tls_key{};           // for Rig::connect()
  size_t segment_bytes = 1 << 20;  // for Rig::host(): the most that one receive brings, on either side
};
// A command's data: towards the controller, or how many bytes are wanted from there.
struct TestHostData {
  std::vector<std::byte> out{};
  bool in_capsule = true;
  size_t wanted = 0;
};

class TestHost {
 public:
  using Bytes = std::vector<std::byte>;

  using Options = TestHostOptions;
  using Data = TestHostData;
  struct Reply {
    uint16_t status = 0;  // without "do not retry" and the like
    uint64_t result = 0;
    Bytes data{};
    bool lost = false;  // the connection ended
  };
  struct Pdu {
    Bytes bytes;
    PduType type() const { return static_cast<PduType>(bytes[0]); }
    template <typename Header>
    Header as() const;
    std::span<const std::byte> data() const;
  };

  TestHost(std::unique_ptr<Stream> stream, Options options);

  // Goes over to TLS as the host that the options name, with its key for the subsystem. False: refused.
  Task<bool> secure(std::string key, std::string subsystem, uint8_t version = 1);
  Task<bool> start();
  // Queue 0: a controller of its own.
  Task<Reply> connect(std::string subsystem, uint16_t queue_id = 0, uint16_t controller_id = 0xffff);
  // The same, and enables the controller.
  Task<Reply> connect_and_enable(std::string subsystem);
  // Alone: other commands' answers meanwhile are a failure.
  Task<Reply> call(Command command, Data data = {});

  // Sends a command without waiting for anything; returns its identifier.
  Task<uint16_t> post(Command command, Data data = {});
  Task<Result<void>> send(Bytes bytes);
  // nullopt: the connection has ended.
  Task<std::optional<Pdu>> next();
  // An H2CData with all that an R2T asks for.
  Task<void> answer(Pdu r2t, Bytes data);
  void close() { stream_->close(); }
  void rename(std::string nqn) { options_.nqn = std::move(nqn); }

  // A whole PDU, digests included.
  Bytes pack(Bytes header, std::span<const std::byte> data) const;

 private:
  // OpenSSL's settings, and the metrics that nobody looks at.
  struct Tls {
    Registry registry;
    srpc::tls::TlsContext context{registry};
  };
  std::unique_ptr<Tls> tls_;
  std::unique_ptr<Stream> stream_;
  Options options_;
  bool started_ = false;
  uint16_t next_id_ = 1;
};

// Commands as hosts build them.
Command nvm_command(uint8_t opcode, uint32_t nsid, uint64_t first_block, uint32_t blocks);
Command admin_command(uint8_t opcode, uint32_t cdw10 = 0, uint32_t nsid = 0, uint32_t cdw11 = 0);
Command disconnect_command(uint16_t format = 0);
Command property_get(uint32_t offset, bool eight_bytes = false);
Command property_set(uint32_t offset, uint32_t value);

}  // namespace cairn::nvmf
