// How a connection's server gets to know its client (handshake.h): from the hello to the reply, or to another poll
// group.
#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "srpc/leased_client.h"
#include "srpc/server_connection.h"
#include "srpc/server_metrics.h"

namespace cairn::srpc {
namespace {

// The fields that this version knows; those that the peer doesn't are zero.
template <typename Body>
Body body_of(std::span<const std::byte> metadata) {
  Body body;
  // cairn-allow(memcpy): framing or metadata, never payload
  std::memcpy(&body, metadata.data(), std::min(metadata.size(), sizeof body));
  return body;
}

}  // namespace

void ServerConnection::on_hello(const Incoming& message) {
  const std::span<const std::byte> bytes = message.metadata;
  if (bytes.size() < kOpenHelloBytes) {
    return close({CloseReason::bad_sequence, fmt::format("the hello has an invalid size of {} bytes", bytes.size())});
  }
  const auto hello = body_of<HelloBody>(bytes);
  if (hello.auth == static_cast<uint8_t>(Auth::client_key) && server_.client_gate_ != nullptr)
    return on_client_hello(hello, bytes);
  // Anybody can open such a connection, and could relay another client's proof into it.
  if (!endpoint_->channel_binding().empty()) return turn_away("the client uses the TLS key of client keys without one");
  const ServerOptions& options = server_.options_;
  const bool offers_key = options.owner && options.keys != nullptr && hello.auth != static_cast<uint8_t>(Auth::none);
  const bool open = !KeyRing::in_use(options.keys) && !offers_key;
  const auto wanted = static_cast<uint8_t>(open ? Auth::none : Auth::hmac_sha256);
  if (hello.auth != wanted) {
    return turn_away(wanted == 0 ? "the client has a key, this server has none"
                     : hello.auth == 0
                         ? "the client has no key"
                         : fmt::format("the client requested unsupported authentication method {}", hello.auth));
  }
  if (open) return take({hello, std::nullopt, user_});
  if (bytes.size() < sizeof hello)
    return turn_away(fmt::format("the authenticating hello has an invalid size of {} bytes", bytes.size()));
  challenge(hello, bytes);
}

void ServerConnection::challenge(const HelloBody& hello, std::span<const std::byte> hello_bytes) {
  ChallengeBody body;
  loop_.rng().fill(std::as_writable_bytes(std::span(body.nonce)));
  const auto body_bytes = std::as_bytes(std::span(&body, 1));
  hello_ = hello;
  transcript_ = handshake_transcript(hello_bytes, body_bytes);
  state_ = State::challenged;
  Header header;
  header.kind = Kind::challenge;
  send(header, body_bytes, {});
}

void ServerConnection::on_proof(const Incoming& message) {
  if (client_key_) return on_client_proof(message);
  if (message.metadata.size() < sizeof(ProofBody)) {
    return turn_away(
        fmt::format("the authentication response has an invalid size of {} bytes", message.metadata.size()));
  }
  const auto session = recognise(*server_.options_.keys, transcript_, body_of<ProofBody>(message.metadata).proof);
  if (!session) return turn_away("the client failed to authenticate: it has a different key");
  take({hello_, session});
}

void ServerConnection::take(const Introduction& introduction) {
  const HelloBody& hello = introduction.hello;
  const ServerOptions& options = server_.options_;
  const Protocol& own = options.protocol;
  if (hello.version_min > own.version_max || hello.version_max < own.version_min) {
    return close({CloseReason::bad_version,
                  fmt::format("the client supports versions {} to {}, this server {} to {}", hello.version_min,
                              hello.version_max, own.version_min, own.version_max)});
  }
  Placement* const placement = server_.placement_;
  uint16_t wanted = hello.poll_group;
  if (wanted == kAnyPollGroup && placement != nullptr) wanted = placement->choose(options.poll_group);
  if (wanted == kAnyPollGroup) wanted = options.poll_group;
  if (wanted == options.poll_group) return serve_or_refuse(introduction);
  if (wanted >= options.poll_groups) {
    return close({CloseReason::no_poll_group,
                  fmt::format("poll group {} doesn't exist: there are {}", wanted, options.poll_groups)});
  }
  auto detached = placement == nullptr ? nullptr : endpoint_->detach();
  if (detached == nullptr) {
    // Nobody would notice.
    if (hello.poll_group == kAnyPollGroup) return serve_or_refuse(introduction);
    return close({CloseReason::no_poll_group,
                  fmt::format("poll group {} can't be reached through poll group {}", wanted, options.poll_group)});
  }
  server_.metrics_->placed.add();
  placement->place(wanted, std::move(detached), introduction);
  state_ = State::closed;
  close_ = {CloseReason::none, "placed"};
  remove_if_done();
}

void ServerConnection::serve_or_refuse(const Introduction& introduction) {
  if (!server_.draining_) return welcome(introduction);
  close({CloseReason::refused, server_.why_refused()});
}

void ServerConnection::welcome(const Introduction& introduction) {
  const HelloBody& hello = introduction.hello;
  if (server_.served_until({hello.client_id}) <= loop_.now() && !is_leased({hello.client_id})) {
    return close(
        {CloseReason::refused, "this client's session has been revoked: it must reconnect with a new client id"});
  }
  const ServerOptions& options = server_.options_;
  // The ring was enabled while the connection was on its way from another poll group.
  authenticated_ = introduction.session || introduction.client_key;
  if (!authenticated_ && KeyRing::in_use(options.keys)) return turn_away("the client has no key");
  client_key_ = introduction.client_key;
  guest_ = introduction.session && introduction.session->guest();
  may_call_ = !options.owner || authenticated_ || endpoint_->caps().by_reference || introduction.user == 0U ||
              introduction.user == options.owner;
  state_ = State::open;
  served_ = true;
  server_.count_served(1);
  endpoint_->limit_data(options.max_data);
  arm_timer();
  version_ = std::min(hello.version_max, options.protocol.version_max);
  endpoint_->limit_version(version_);
  features_ = hello.features & (options.protocol.features | endpoint_->features());
  // Who comes back must be able to tell whether he comes back to the same life of the server.
  if (options.server_id.is_zero()) features_ &= ~uint64_t{kFeatureSequences};
  client_id_.bytes = hello.client_id;
  served_until_ = server_.served_until(client_id_);
  HelloReplyBody body;
  body.version = version_;
  body.poll_groups = options.poll_groups;
  body.poll_group = options.poll_group;
  body.credits = options.credits;
  body.features = features_;
  body.byte_credits = options.byte_credits;
  body.server_id = options.server_id.bytes;
  body.max_calls = options.max_calls;
  body.max_data = options.max_data;
  body.max_metadata = static_cast<uint16_t>(kMaxMetadata);
  body.idle_timeout_ms = static_cast<uint32_t>(options.idle_timeout.ms());
  auto bytes = std::as_bytes(std::span(&body, 1));
  if (introduction.session) {
    key_fingerprint_ = introduction.session->fingerprint();
    body.proof = introduction.session->server_proof(bytes);
  } else {
    bytes = bytes.first(kOpenHelloReplyBytes);
  }
  Header header;
  header.kind = Kind::hello_reply;
  send(header, bytes, {});
  endpoint_->on_agreed(version_, features_);
  review_client_key();
}

}  // namespace cairn::srpc
