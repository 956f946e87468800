// CurlTransport: hands one reactor's requests for one remote to the transfer threads.
#pragma once

#include "reactor/reactor.h"
#include "remote/curl/transfer_threads.h"
#include "remote/http/transport.h"

namespace cairn::remote {

class CurlTransport final : public Transport {
 public:
  // The rate limit of `settings` also applies to the remote's running transfers from now on.
  CurlTransport(TransferThreads& threads, Reactor& reactor, Settings settings);

  Task<Result<HttpResponse>> send(const HttpRequest& request, CancelToken cancel) override;
  Task<Result<void>> compute(std::function<void()> work) override;

 private:
  TransferThreads& threads_;
  Reactor& reactor_;
  const Settings settings_;
  RateLimiter& limiter_;
};

}  // namespace cairn::remote
