// The messages between gateways and a file system's leader. What decodes has exactly one encoding.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "file/codec.h"
#include "file/protocol.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  cairn::file::Request request;
  cairn::file::Reply reply;
  if (decode_message(bytes, request)) ASSERT(encode_message(request) == bytes);
  if (decode_message(bytes, reply)) ASSERT(encode_message(reply) == bytes);
  if (decode_with_leases(bytes, request)) ASSERT(encode(request, request.claim) == bytes);
  if (decode_with_leases(bytes, reply)) ASSERT(encode(reply, reply.leases) == bytes);
  if (cairn::file::LeaseRenewal renewal; decode(bytes, renewal)) ASSERT(encode(renewal) == bytes);
  if (cairn::file::LeaseRecalls recalls; decode(bytes, recalls)) ASSERT(encode(recalls) == bytes);
  return 0;
}
