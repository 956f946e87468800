#include "srpc/error_reply.h"

#include <algorithm>
#include <cstring>
#include <string>

#include "srpc/wire.h"

namespace cairn::srpc {

std::vector<std::byte> encode_error(const Error& error, uint64_t features) {
  std::vector<std::byte> metadata;
  if ((features & kFeatureReasons) != 0) {
    const ErrorDetails details = error.details();
    const WireReason wire{.reason = static_cast<uint16_t>(error.reason()),
                          .details = {details[0], details[1], details[2]}};
    const auto bytes = std::as_bytes(std::span(&wire, 1));
    metadata.assign(bytes.begin(), bytes.end());
  }
  const auto text = std::as_bytes(std::span(error.message()));
  const auto fitting = text.first(std::min(text.size(), kMaxMetadata - metadata.size()));
  metadata.insert(metadata.end(), fitting.begin(), fitting.end());
  return metadata;
}

Error decode_error(uint16_t status, std::span<const std::byte> metadata, uint64_t features) {
  WireReason wire{};
  if ((features & kFeatureReasons) != 0) {
    if (metadata.size() < sizeof wire) return {Errc::protocol_error, "an error reply is too short for its reason"};
    // cairn-allow(memcpy): framing or metadata, never payload
    std::memcpy(&wire, metadata.data(), sizeof wire);
    metadata = metadata.subspan(sizeof wire);
  }
  return {errc_from_wire(status),
          static_cast<Reason>(wire.reason.get()),
          std::string(reinterpret_cast<const char*>(metadata.data()), metadata.size()),
          {wire.details[0].get(), wire.details[1].get(), wire.details[2].get()}};
}

}  // namespace cairn::srpc
