// TlsOverTcp: TLS on a socket; what is its own is the way to another poll group.
#pragma once

#include <memory>
#include <string>

#include "base/fd.h"
#include "srpc/tcp/tcp_connector.h"
#include "srpc/tcp/tcp_poll_group.h"
#include "srpc/tcp/tcp_stream.h"
#include "srpc/tls/tls_stream.h"

namespace cairn::srpc::tcp {

class TlsOverTcp final : public tls::TlsStream {
 public:
  TlsOverTcp(TcpPollGroup& group, Fd fd, std::string peer, std::unique_ptr<tls::TlsSession> session, Upgrade upgrade);
  std::unique_ptr<DetachedEndpoint> detach() override;

  TcpStream& socket() { return static_cast<TcpStream&>(lower()); }
  bool is_flushed() const { return unsent_bytes() == 0; }
  // Gives the socket away without a close_notify; the stream is of no more use.
  Fd release();

 private:
  const Upgrade upgrade_;  // for the stream that continues in another poll group
};

}  // namespace cairn::srpc::tcp
