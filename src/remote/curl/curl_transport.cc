#include "remote/curl/curl_transport.h"

#include "reactor/background_thread.h"
#include "reactor/offload.h"
#include "reactor/sync.h"

namespace cairn::remote {

CurlTransport::CurlTransport(TransferThreads& threads, Reactor& reactor, Settings settings)
    : threads_(threads), reactor_(reactor), settings_(std::move(settings)), limiter_(threads.limiter(settings_.name)) {
  limiter_.set_rate(settings_.rate_limit_bytes_per_s);
}

Task<Result<HttpResponse>> CurlTransport::send(const HttpRequest& request, CancelToken cancel) {
  CO_TRY(TransferThread* const thread, threads_.least_loaded());
  Event done(reactor_);
  Transfer transfer(settings_, limiter_, request, [&] { reactor_.post_from_any_thread([&done] { done.set(); }); });
  thread->submit(transfer);
  if (!co_await done.wait(cancel)) {
    transfer.cancel();
    thread->wake();
    (void)co_await done.wait();
  }
  co_return transfer.take_result();
}

Task<Result<void>> CurlTransport::compute(std::function<void()> work) {
  CO_TRY(OffloadPool* const hashers, threads_.hashers());
  co_await offload(*hashers, reactor_, [&work] {
    make_background_thread();
    work();
  });
  co_return Result<void>{};
}

}  // namespace cairn::remote
