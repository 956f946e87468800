// WebFront: one reactor's S3 and Swift gateways on their port, with the access log and the certificate.
#pragma once

#include <memory>
#include <vector>

#include "base/alarms.h"
#include "gateway/http/server.h"
#include "gateway/s3/handler.h"
#include "gateway/swift/handler.h"
#include "mem/pool.h"
#include "node/config/settings.h"
#include "node/network/front.h"
#include "node/web/access_log_file.h"
#include "node/web/curl_caller.h"
#include "node/web/tls_files.h"
#include "oidc/federation.h"
#include "reactor/offload.h"

namespace cairn::node {

// What --check-config can tell without changing anything.
Result<void> check_web_settings(const NodeSettings& settings);

class WebFront {
 public:
  // Of all reactors. Each kind of blocking work has threads of its own, so that a dead webhook delays no login.
  struct Shared {
    static Result<std::unique_ptr<Shared>> create(const NodeSettings& settings);

    std::unique_ptr<TlsFiles> tls{};  // null: no TLS
    std::unique_ptr<OffloadPool> file_thread{};
    CallerThreads webhook_threads{"cairn-webhook", 4};
    CallerThreads keystone_threads{"cairn-keystone", 4};
    CallerThreads oidc_threads{"cairn-oidc", 4};
  };
  struct Context {
    Shared& shared;
    const NodeSettings& settings;
    Reactor& reactor;
    mem::Pool& pool;
    mem::ZeroCopy& zero_copy;
    Registry& registry;
    const WallClock& wall_clock;
    object::ObjectStore& store;
    Alarms& alarms;
    bool first;  // the reactor that reloads the certificate
  };
  // Before the reactor runs. What `context` refers to outlives the front.
  explicit WebFront(const Context& context);

  // Another server of this reactor that uses the certificate. Before open().
  void share_certificate_with(http::Server& server) { servers_.push_back(&server); }

  s3::Handler& s3() { return s3_; }
  oidc::Federation& federation() { return federation_; }

  // The rest: on the reactor's thread.
  Result<void> open(const Address& at);
  // Fine without open().
  Task<void> close(Duration grace);

 private:
  void use_certificate();
  Task<void> follow_certificate();
  Task<void> watch_keystone();
  Task<void> write_access_log();

  Context context_;
  std::unique_ptr<AccessLogFile> access_log_;
  CurlCaller keystone_;
  CurlCaller oidc_caller_;
  oidc::Federation federation_;
  s3::Handler s3_;
  swift::Handler swift_;
  Front<http::Server> front_;
  std::vector<http::Server*> servers_;
  Scope background_;
};

}  // namespace cairn::node
