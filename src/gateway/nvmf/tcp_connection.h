// TcpConnection: a queue over one TCP connection.
//
//   (TLS ─►) IcReq ─► capsules and data, each a PDU
//
// One coroutine receives. What is to be sent in one round goes by one send.
#pragma once

#include <memory>

#include "gateway/nvmf/batch.h"
#include "gateway/nvmf/connection.h"
#include "gateway/nvmf/pdu_reader.h"
#include "gateway/nvmf/transfers.h"
#include "reactor/stream.h"

namespace cairn::nvmf {

class TcpConnection final : public Connection {
 public:
  TcpConnection(Server& server, std::unique_ptr<Stream> stream, block::Origin from, Address reached_at);
  // Before run(): continues a queue from another reactor.
  void resume(QueueHandover& handover);

  bool is_acknowledged() const override;

 private:
  // HostMemory
  bool reaches(const SglDescriptor& descriptor) const override { return descriptor.type == SglDescriptor::transport; }

  // Connection
  Task<void> receive() override;
  Task<void> take_leave() override;
  void close() override {
    if (stream_ != nullptr) stream_->close();
  }
  bool busy() const override { return send_under_way_ || flush_posted_; }
  void send(Answer answer, const CompletionEntry& completion) override;
  Task<Status> ask_host(Request& request, uint32_t length) override;
  void become_io_queue() override { reader_.limit_capsule_data(options_.limits.capsule_data); }

  // If the host begins with TLS, the rest comes by that. False: the connection ends.
  Task<bool> look_for_tls();
  // Until the host has taken some of its answers. False: the connection ends.
  Task<bool> wait_for_room();
  // False: the connection ends.
  Task<bool> receive_while_moving();
  bool begin_pdu();
  bool end_data();
  bool begin_connection(const IcReq& request);
  bool begin_capsule();
  bool begin_host_data();
  bool fail(const Fatal& fatal);

  void flush();
  void flush_soon();
  Task<Result<void>> send_batch();
  static void on_sent(Result<void> result, void* self);

  std::unique_ptr<Stream> stream_;
  int socket_fd_ = -1;  // below stream_ and any TLS; -1 for a stream in memory
  PduReader reader_;
  Batch::Format format_;
  Request incoming_;             // whose data is being received
  Transfer* filling_ = nullptr;  // the same for an H2CData
  Transfers transfers_;

  Batch gathering_;
  Batch sending_;
  bool send_under_way_ = false;
  bool flush_posted_ = false;
  bool dispatching_ = false;  // more answers may come in this very call
};

}  // namespace cairn::nvmf
