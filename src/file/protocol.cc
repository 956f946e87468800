#include "file/protocol.h"

#include <algorithm>

#include "engine/geometry.h"
#include "file/codec.h"

namespace cairn::file {
namespace {

template <typename... T>
bool is_any_of(const Operation& operation) {
  return (std::holds_alternative<T>(operation) || ...);
}

}  // namespace

bool needs_id(const Operation& operation) {
  if (const auto* lock = std::get_if<op::SetLock>(&operation)) return !lock->only_test;
  return is_any_of<op::SetAttributes, op::Create, op::Link, op::Remove, op::Rename, op::SetXattr, op::SetExport,
                   op::CreateSnapshot, op::RemoveSnapshot, op::InstallClone, op::Exchange, op::Extend,
                   op::SetExportWithGroups>(operation);
}

bool is_write(const Operation& operation) {
  return is_any_of<op::BeginWrite, op::EndWrite, op::BeginAppend, op::EndAppend>(operation);
}

uint32_t bytes_in_chunk(uint64_t offset, uint64_t length) {
  return static_cast<uint32_t>(std::min<uint64_t>(length, engine::kChunkBytes - offset % engine::kChunkBytes));
}

std::string encode_message(const Request& request) { return encode(request); }
std::string encode_message(const Reply& reply) { return encode(reply); }
bool decode_message(std::string_view bytes, Request& request) { return decode(bytes, request); }
bool decode_message(std::string_view bytes, Reply& reply) { return decode(bytes, reply); }
bool decode_with_leases(std::string_view bytes, Request& request) { return decode(bytes, request, request.claim); }
bool decode_with_leases(std::string_view bytes, Reply& reply) { return decode(bytes, reply, reply.leases); }

}  // namespace cairn::file
