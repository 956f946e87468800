#include "file/protocol.h"

#include <algorithm>

#include "engine/geometry.h"
#include "file/codec.h"

namespace cairn::file {

bool needs_id(const Operation& operation) {
  if (const auto* lock = std::get_if<op::SetLock>(&operation)) return !lock->only_test;
  return is_any_of<op::SetAttributes, op::Create, op::Link, op::Remove, op::Rename, op::SetXattr, op::SetExport,
                   op::CreateSnapshot, op::RemoveSnapshot, op::InstallClone, op::Exchange, op::Extend,
                   op::SetExportWithGroups, op::CreateLabeledSnapshot, op::HoldSnapshot, op::SetAcls>(operation);
}

bool is_write(const Operation& operation) {
  return is_any_of<op::BeginWrite, op::EndWrite, op::BeginAppend, op::EndAppend, op::InstallWrite>(operation);
}

uint32_t bytes_in_chunk(uint64_t offset, uint64_t length) {
  return static_cast<uint32_t>(std::min<uint64_t>(length, engine::kChunkBytes - offset % engine::kChunkBytes));
}

std::string encode_message(const Request& request) {
  return request.stability == Stability::unreported ? encode(request) : encode(request, request.stability);
}

std::string encode_message(const Reply& reply) {
  return reply.durability.verifier == 0 ? encode(reply) : encode(reply, reply.durability);
}

bool decode_message(std::string_view bytes, Request& request) {
  Decoder decoder(bytes);
  decoder(request);
  const bool has_trailer = !decoder.complete();
  request.stability = has_trailer ? decoder.read<Stability>() : Stability::unreported;
  return decoder.complete() && has_trailer == (request.stability != Stability::unreported);
}

bool decode_message(std::string_view bytes, Reply& reply) {
  Decoder decoder(bytes);
  decoder(reply);
  const bool has_trailer = !decoder.complete();
  reply.durability = has_trailer ? decoder.read<Durability>() : Durability();
  return decoder.complete() && has_trailer == (reply.durability.verifier != 0);
}

bool decode_with_leases(std::string_view bytes, Request& request) { return decode(bytes, request, request.claim); }
bool decode_with_leases(std::string_view bytes, Reply& reply) { return decode(bytes, reply, reply.leases); }

}  // namespace cairn::file
