#include "node/web/curl_caller.h"

#include <curl/curl.h>

#include <utility>

#include "base/printable.h"
#include "base/time.h"
#include "base/units.h"
#include "reactor/offload_start.h"
#include "system/http_client.h"

namespace cairn::node {
namespace {

constexpr size_t kMaxCallsInFlight = 256;
// An old connection would hide an expired certificate or a changed address from a periodic probe.
constexpr Duration kMaxCallerConnectionAge = seconds(25);
constexpr size_t kMaxResponseBytes = kMiB;
// Includes the wait for a thread, so that a server that hangs can't delay a stop for long.
// It includes the name lookup too, in which glibc waits 5 s for a silent name server before it asks the next.
constexpr Duration kHttpCallTime = seconds(15);

Result<CurlCaller::Response> perform_call(const CurlCaller::Request& request, Time deadline) {
  const Duration left = deadline - SystemClock().now();
  if (left.ms() <= 0) return Error(Errc::busy, "earlier calls have not been answered");
  system::HttpRequest sent{.url = request.url,
                           .headers = request.headers,
                           .response_bytes_max = kMaxResponseBytes,
                           .timeout = left,
                           .proxy = request.proxy,
                           .connection_age_max = kMaxCallerConnectionAge,
                           .ca_pem = request.ca_pem};
  sent.headers.emplace_back("Expect:");
  if (!request.body.empty()) sent.body = request.body;
  // cairn-allow(global): each helper thread keeps its connections for its next call
  thread_local system::HttpClient client;
  auto response = client.send(sent);
  if (response) return CurlCaller::Response{.status = response->status, .body = std::move(response->body)};
  if (response.error().code == CURLE_WRITE_ERROR) return Error(Errc::unavailable, "the response is larger than 1 MiB");
  return Error(Errc::unavailable, printable(response.error().detail));
}

}  // namespace

Result<OffloadPool*> CallerThreads::start() {
  const std::scoped_lock lock(mutex_);
  TRY(start_offload_pool(pool_, name_, count_));
  return &*pool_;
}

Task<Result<object::HttpCaller::Response>> CurlCaller::call(Request request) {
  if (pool_ == nullptr) {
    CO_TRY(pool_, threads_.start());
  }
  if (in_flight_ >= kMaxCallsInFlight) co_return Error(Errc::busy, "too many calls are in flight");
  const Time deadline = SystemClock().now() + kHttpCallTime;
  ++in_flight_;
  auto response = co_await offload(*pool_, reactor_, [&] { return perform_call(request, deadline); });
  --in_flight_;
  co_return response;
}

}  // namespace cairn::node
