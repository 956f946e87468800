// Client keys: for clients that a server trusts with only some calls (client_gate.h). Each has two Ed25519 key pairs.
// The client holds the private half of one, and the servers that of the other, so neither can pose as the other.
//
//   client                                                  server
//     │ hello: a nonce, the client's public key ─────────────► │   T = SHA-256 of the hello, the server's nonce
//     │ ◄──────── challenge: a nonce, signature of "server", T │       and the channel binding
//     │ proof: signature of "client", T ─────────────────────► │
//     │ ◄───────────────────────────────────────── hello reply │
//
// TLS uses a pre-shared key that everybody knows. The signatures authenticate it, through the channel binding.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/sha256.h"
#include "base/status.h"
#include "srpc/key_ring.h"

namespace cairn::srpc {

using PublicKey = std::array<std::byte, 32>;
using Signature = std::array<std::byte, 64>;

// What the client holds.
struct ClientKey {
  static constexpr std::string_view kPrefix = "cairn-client-key:";

  SharedKey secret;
  PublicKey server{};
  bool read_only = false;  // informs the client; servers go by their own record

  // The line of a key file: the prefix, "ro:" or "rw:", and both keys in hexadecimal.
  std::string text() const;
  // Errors: invalid_argument.
  static Result<ClientKey> parse(std::string_view line);
};

PublicKey public_key_of(const SharedKey& secret);
// No secret: see above.
SharedKey client_tls_key();

enum class Signer : uint8_t { client, server };
Sha256 signed_transcript(std::span<const std::byte> hello, std::span<const std::byte> server_nonce,
                         std::string_view channel_binding);
Signature sign_handshake(Signer signer, const SharedKey& secret, const Sha256& transcript);
// Ignores what follows the signature in `bytes`.
bool verify_handshake(Signer signer, const PublicKey& key, const Sha256& transcript, std::span<const std::byte> bytes);

}  // namespace cairn::srpc
