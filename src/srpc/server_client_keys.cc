// The server's side of connections with a client key: their handshake (client_key.h), and their end.
#include <algorithm>

#include "srpc/server_connection.h"

namespace cairn::srpc {

size_t Server::review_clients() {
  size_t remaining = 0;
  for (auto& [number, connection] : connections_) remaining += connection->review_client_key() ? 1 : 0;
  return remaining;
}

void ServerConnection::on_client_hello(const HelloBody& hello, std::span<const std::byte> bytes) {
  if (bytes.size() < sizeof hello + sizeof(PublicKey)) return turn_away("the hello lacks the client's public key");
  // A peer that shares memory could change a message after the gate has checked it.
  if (const Caps caps = endpoint_->caps(); caps.one_sided || caps.name == "shm")
    return close({CloseReason::not_authenticated, "a client key works only over TCP"});
  // cairn-allow(memcpy): a public key
  std::ranges::copy(bytes.subspan(sizeof hello, sizeof(PublicKey)), client_key_.emplace().begin());
  hello_ = hello;
  hello_.features = hello.features & ~uint64_t{kFeatureRdma};
  const auto nonce = std::as_writable_bytes(std::span(unsent_nonce_.emplace()));
  loop_.rng().fill(nonce);
  transcript_ = signed_transcript(bytes, nonce, endpoint_->channel_binding());
  state_ = State::challenged;
  review_client_key();
}

bool ServerConnection::review_client_key() {
  if (!client_key_) return false;
  const Result<SharedKey> secret = server_.client_gate_->find(*client_key_, client_key_found_ ? Time() : began_);
  client_key_found_ = client_key_found_ || secret.has_value();
  if (secret.code() == Errc::busy) return true;
  if (!secret) {
    cancel_calls(Errc::timed_out);
    const bool is_final = secret.code() == Errc::unauthenticated;
    if (is_final || !served_)
      close({is_final ? CloseReason::not_authenticated : CloseReason::refused, secret.error().message(),
             secret.reason()});
  } else if (unsent_nonce_) {
    const struct {
      Nonce nonce;
      Signature signature;
    } body{*unsent_nonce_, sign_handshake(Signer::server, *secret, transcript_)};
    unsent_nonce_.reset();
    Header header;
    header.kind = Kind::challenge;
    send(header, std::as_bytes(std::span(&body, 1)), {});
  }
  return true;
}

void ServerConnection::on_client_proof(const Incoming& message) {
  if (unsent_nonce_ || !verify_handshake(Signer::client, *client_key_, transcript_, message.metadata))
    return close({CloseReason::not_authenticated, "the signature of the client key is wrong"});
  take({.hello = hello_, .session = std::nullopt, .client_key = client_key_});
}

}  // namespace cairn::srpc
