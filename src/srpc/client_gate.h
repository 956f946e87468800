// ClientGate: tells a server which client keys (client_key.h) are valid, and which calls each may make. Such clients
// use TCP, with or without TLS.
#pragma once

#include <string>

#include "mem/buf_chain.h"
#include "reactor/task.h"
#include "srpc/call_context.h"
#include "srpc/client_key.h"
#include "srpc/wire.h"

namespace cairn::srpc {

// A request that no handler has seen or validated yet.
struct ClientCall {
  MethodId method{};
  std::string metadata{};
  mem::BufChain data{};
  bool answered = false;  // the gate has replaced metadata and data by the reply, and no handler runs
};

// On the server's thread.
class ClientGate {
 public:
  // The server's private key for this client. A refusal must rest on knowledge that is no older than `since`.
  // Errors: unauthenticated; unavailable; busy, which Server::review_clients() follows once the gate knows more.
  virtual Result<SharedKey> find(const PublicKey& client, Time since) = 0;
  // Before each handler. The arguments outlive the task.
  virtual Task<Result<void>> admit(const PublicKey& client, ClientCall& call, CallContext& context) = 0;

 protected:
  ~ClientGate() = default;
};

}  // namespace cairn::srpc
