#include "file/protocol.h"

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
                   op::CreateSnapshot, op::RemoveSnapshot, op::InstallClone>(operation);
}

std::string encode_message(const Request& request) { return encode(request); }
std::string encode_message(const Reply& reply) { return encode(reply); }
bool decode_message(std::string_view bytes, Request& request) { return decode(bytes, request); }
bool decode_message(std::string_view bytes, Reply& reply) { return decode(bytes, reply); }

}  // namespace cairn::file
