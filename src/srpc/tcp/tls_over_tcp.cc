#include "srpc/tcp/tls_over_tcp.h"

#include <utility>

#include "srpc/rdma/upgrades.h"
#include "srpc/rdma/upgrading_stream.h"
#include "srpc/tcp/tcp_stream.h"

namespace cairn::srpc::tcp {
namespace {

class TlsDetached final : public DetachedEndpoint {
 public:
  TlsDetached(Fd fd, std::string peer, std::unique_ptr<tls::TlsSession> session, Upgrade upgrade)
      : fd_(std::move(fd)), peer_(std::move(peer)), session_(std::move(session)), upgrade_(upgrade) {}
  std::unique_ptr<Endpoint> attach(PollGroup& group) override {
    auto* mine = dynamic_cast<TcpPollGroup*>(&group);
    if (mine == nullptr) return nullptr;
    if (upgrade_ == Upgrade::if_possible)
      return mine->accepted_tls(std::move(fd_), std::move(peer_), std::move(session_));
    return mine->make_tls_endpoint(std::move(fd_), std::move(peer_), std::move(session_));
  }

 private:
  Fd fd_;
  std::string peer_;
  std::unique_ptr<tls::TlsSession> session_;
  Upgrade upgrade_;
};

}  // namespace

std::unique_ptr<Endpoint> TcpPollGroup::make_tls_endpoint(Fd fd, std::string peer,
                                                          std::unique_ptr<tls::TlsSession> session) {
  return StreamGroup::make_endpoint(
      std::make_unique<TlsOverTcp>(*this, std::move(fd), std::move(peer), std::move(session), Upgrade::no));
}

std::unique_ptr<Endpoint> TcpPollGroup::connected_tls(Fd fd, std::string peer, std::unique_ptr<tls::TlsSession> session,
                                                      std::shared_ptr<rdma::UpgradeHistory> history) {
  if (upgrades_ == nullptr || history == nullptr)
    return make_tls_endpoint(std::move(fd), std::move(peer), std::move(session));
  return StreamGroup::make_endpoint(std::make_unique<rdma::UpgradingStream>(
      *upgrades_, rdma::Role::client, std::move(history),
      std::make_unique<TlsOverTcp>(*this, std::move(fd), std::move(peer), std::move(session), Upgrade::if_possible)));
}

std::unique_ptr<Endpoint> TcpPollGroup::accepted_tls(Fd fd, std::string peer,
                                                     std::unique_ptr<tls::TlsSession> session) {
  if (upgrades_ == nullptr) return make_tls_endpoint(std::move(fd), std::move(peer), std::move(session));
  return StreamGroup::make_endpoint(std::make_unique<rdma::UpgradingStream>(
      *upgrades_, rdma::Role::server, upgrades_->accepted(),
      std::make_unique<TlsOverTcp>(*this, std::move(fd), std::move(peer), std::move(session), Upgrade::if_possible)));
}

TlsOverTcp::TlsOverTcp(TcpPollGroup& group, Fd fd, std::string peer, std::unique_ptr<tls::TlsSession> session,
                       Upgrade upgrade)
    : TlsStream(group.reactor(), std::make_unique<TcpStream>(group, std::move(fd), std::move(peer)),
                std::move(session)),
      upgrade_(upgrade) {}

Fd TlsOverTcp::release() {
  take_session().reset();
  return socket().release();
}

std::unique_ptr<DetachedEndpoint> TlsOverTcp::detach() {
  std::string name = peer();
  // What was received and not decrypted yet, and what was encrypted and not sent yet, are in the session.
  auto session = take_session();
  return std::make_unique<TlsDetached>(socket().release(), std::move(name), std::move(session), upgrade_);
}

}  // namespace cairn::srpc::tcp
