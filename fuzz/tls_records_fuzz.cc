// A peer that has the keys sends records of any type and content, and bytes that are none. The reader gets a prefix of
// the data, and all of it if the connection is still open.
#include <openssl/evp.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/assert.h"
#include "srpc/tls/record_layer.h"

using namespace cairn::srpc::tls;
using How = cairn::srpc::stream::Moved::How;

namespace {

// The input has a record's type, its length, how often its bytes are repeated, and the bytes.
std::vector<std::byte> make_records(RecordCipher sealer, std::span<const uint8_t> input, std::string& data) {
  std::vector<std::byte> wire;
  while (input.size() >= 3) {
    const int kind = input[0] % 8;
    const auto part = input.subspan(3).first(std::min<size_t>(input[1], input.size() - 3));
    std::string content;
    for (int i = 0; i <= input[2] % 64; ++i) content.append(part.begin(), part.end());
    input = input.subspan(3 + part.size());
    if (kind == 0) {
      const auto bytes = std::as_bytes(part);
      wire.insert(wire.end(), bytes.begin(), bytes.end());
      return wire;
    }
    const bool updates_key = kind == 1 && sealer.tls13();
    if (updates_key) content = {24, 0, 0, 1, static_cast<char>(part.size())};
    // Type 0 is padding in TLS 1.3, where the last other byte is then the type.
    const auto type = static_cast<ContentType>(kind == 2 ? 0 : std::min(18 + kind, 23));
    const size_t last = content.find_last_not_of('\0');
    if (type == ContentType::data) data += content;
    if (kind == 2 && sealer.tls13() && last != std::string::npos && content[last] == 23) data.append(content, 0, last);
    const iovec vector{content.data(), content.size()};
    VectorCursor from({&vector, 1});
    const size_t size = content.size() + sealer.overhead_bytes();
    wire.resize(wire.size() + size);
    sealer.seal(kind == 1 ? ContentType::handshake : type, from, std::span(wire).last(size));
    if (updates_key) sealer.update_key();
  }
  return wire;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
  if (size < 3 || size > 4096) return 0;
  const CipherSuite suite{(bytes[0] & 1) != 0 ? EVP_aes_128_gcm() : EVP_chacha20_poly1305(), EVP_sha256(),
                          (bytes[0] & 6) != 0};
  const std::vector<std::byte> secret(suite.tls13 ? 32 : suite.key_bytes() + suite.iv_bytes(), std::byte{7});
  const auto cipher = [&](RecordCipher::Use use) { return RecordCipher(suite, use, secret, 0); };
  std::string sent;
  const auto wire = make_records(cipher(RecordCipher::Use::seal), {bytes + 3, size - 3}, sent);

  RecordLayer layer((bytes[0] & 8) != 0 ? Side::client : Side::server, cipher(RecordCipher::Use::open),
                    cipher(RecordCipher::Use::seal), kMaxContentBytes);
  ByteQueue input;
  std::string received;
  std::string into(1 + size_t{bytes[1]} * bytes[1], '\0');
  How how = How::some;
  for (std::span rest = wire; how == How::some || (how == How::would_block && !rest.empty());) {
    if (how == How::would_block) {
      const size_t piece = std::min(rest.size(), 1 + size_t{bytes[2]} * bytes[2]);
      std::ranges::copy(rest.first(piece), input.room(piece).begin());
      input.add(piece);
      rest = rest.subspan(piece);
    }
    const iovec vector{into.data(), into.size()};
    VectorCursor cursor({&vector, 1});
    how = layer.read(input, cursor, Read::consume).how;
    received.append(into, 0, into.size() - cursor.left());
  }
  ASSERT(how == How::would_block ? received == sent : sent.starts_with(received));
  return 0;
}
