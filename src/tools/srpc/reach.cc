#include "tools/srpc/reach.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>

#include "base/reason.h"
#include "base/units.h"
#include "reactor/deadline.h"
#include "srpc/verbs/system_connection_manager.h"
#include "srpc/verbs/system_verbs.h"

namespace cairn::srpc::tools {
namespace {

struct Advice {
  bool reached;
  Errc code;
  Exit exit;
  std::string_view text;
};

// What is known by the stage and the code; the error itself stands before it.
constexpr Advice kAdvice[] = {
    {false, Errc::unavailable, Exit::unreachable,
     "is the server running, and does it listen on this address and port (by default only on loopback)?"},
    {false, Errc::timed_out, Exit::unreachable, "no response: is that host up, and does a firewall block the port?"},
    {false, Errc::permission_denied, Exit::unreachable, "a local rule (firewall, container) forbids the connection"},
    {true, Errc::timed_out, Exit::not_srpc,
     "the peer accepted the connection but sent no hello: it is not an SRPC server, or it is overloaded"},
    {true, Errc::protocol_error, Exit::not_srpc, "the peer doesn't speak SRPC: is it the right port?"},
    {true, Errc::closed, Exit::not_srpc,
     "the peer closed the connection without a hello: it is not an SRPC server, or it is stopping"},
    {true, Errc::unsupported, Exit::not_srpc, "the two sides have no SRPC version in common: upgrade the older one"},
    {true, Errc::unavailable, Exit::unreachable,
     "the server isn't accepting connections: it is stopping or at its connection limit"},
    {true, Errc::invalid_argument, Exit::failed, "request a poll group below the server's number of poll groups"},
};

constexpr std::string_view kNoKeyAdvice =
    "the server requires its cluster key: specify the key file with --key-file FILE";
constexpr std::string_view kWrongKeyAdvice =
    "the keys in --key-file don't match the server's, or the server has none: use its cluster's key file, or omit the "
    "option";
// For RDMA where TCP would do: it comes within milliseconds, or not at all.
constexpr Duration kPatience = seconds(1);

constexpr std::string_view kTlsAdvice =
    "the TLS settings don't match: use --tls with --key-file if the server requires TLS, and omit --tls if it doesn't "
    "accept TLS";
constexpr std::string_view kShmAdvice =
    "shared memory needs a server on this machine that offers it and runs as the same user or root: try --transport "
    "tcp";

}  // namespace

Failure explain(const Error& error, const Attempt& attempt) {
  std::string what = error.message();
  // The channel puts the stage and the address in front; a deadline alone says neither.
  if (error.code() == Errc::timed_out)
    what = fmt::format("no response from {} within {}", attempt.where, format_duration(attempt.timeout));
  const std::string code(errc_name(error.code()));
  const auto advise = [&](Exit exit, std::string_view advice) {
    return Failure{exit, code, fmt::format("{}: {}", what, advice)};
  };
  if (error.code() == Errc::unauthenticated)
    return advise(Exit::failed, attempt.with_key ? kWrongKeyAdvice : kNoKeyAdvice);
  if (error.reason() == Reason::tls_failed) return advise(Exit::failed, kTlsAdvice);
  if (!attempt.reached && attempt.way == Way::shm) return advise(Exit::unreachable, kShmAdvice);
  for (const Advice& advice : kAdvice) {
    if (advice.reached == attempt.reached && advice.code == error.code()) return advise(advice.exit, advice.text);
  }
  return {attempt.reached ? Exit::failed : Exit::unreachable, code, what};
}

Task<std::optional<Failure>> reach(Channel& channel, Way way, Duration timeout, bool with_key) {
  Deadline deadline(channel.loop(), channel.loop().now() + timeout);
  const auto attempted = co_await channel.wait_attempt(deadline.token());
  if (!attempted) {
    co_return explain(attempted.error(), {.where = channel.address(),
                                          .way = way,
                                          .timeout = timeout,
                                          .with_key = with_key,
                                          .reached = channel.reached_peer()});
  }
  if (way != Way::near && way != Way::rdma) co_return std::nullopt;
  const Duration patience = way == Way::rdma ? timeout : std::min(timeout, kPatience);
  Deadline over(channel.loop(), channel.loop().now() + patience);
  while (channel.connected() && channel.transport() != "rdma" && (channel.features() & kFeatureRdma) != 0) {
    if (!co_await channel.loop().sleep(milliseconds(1), over.token())) break;
  }
  if (way != Way::rdma || (channel.connected() && channel.transport() == "rdma")) co_return std::nullopt;
  co_return Failure{
      Exit::failed, std::string(errc_name(Errc::unavailable)),
      fmt::format("{} is reachable over TCP, but not over RDMA: {}; --transport auto falls back to TCP",
                  channel.address(),
                  (channel.features() & kFeatureRdma) == 0 ? "the client or the server has no working RDMA device"
                                                           : "see the log lines above for the cause")};
}

rdma::Verbs& this_machine() {
  static const std::unique_ptr<rdma::Verbs> verbs = rdma::system_verbs();
  return *verbs;
}

rdma::ConnectionManager& connection_manager() {
  static const std::unique_ptr<rdma::ConnectionManager> manager = rdma::system_connection_manager();
  return *manager;
}

std::optional<rdma::RdmaOptions> rdma_for(Way way, bool managed) {
  if (way != Way::near && way != Way::rdma) return std::nullopt;
  return rdma::RdmaOptions{.verbs = &this_machine(),
                           .manager = &connection_manager(),
                           .roles = {.client = true, .server = false},
                           .queues = {.managed = managed},
                           .upgrades = {.expected = way == Way::rdma}};
}

}  // namespace cairn::srpc::tools
