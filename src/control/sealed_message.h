// Protobuf messages in a seal (sealed.h), and the identifiers in them: what small records are made of.
#pragma once

#include <fmt/core.h>
#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"
#include "control/sealed.h"

namespace cairn::control {

// `type` is any enumeration or number that fits a byte.
template <typename Type>
std::string seal_message(Type type, uint8_t version, const google::protobuf::MessageLite& message) {
  return seal(static_cast<uint8_t>(type), version, message.SerializeAsString());
}

// Errors as unseal().
template <typename Message, typename Type>
Result<Message> unseal_message(Type type, uint8_t newest, std::string_view what, std::string_view bytes) {
  TRY(const std::string_view record, unseal(static_cast<uint8_t>(type), newest, what, bytes));
  Message message;
  if (!message.ParseFromArray(record.data(), static_cast<int>(record.size()))) {
    return Error(Errc::corrupt, fmt::format("{}: can't be parsed", what));
  }
  return message;
}

inline std::string id_bytes(const Id128& id) {
  return {reinterpret_cast<const char*>(id.bytes.data()), id.bytes.size()};
}

// `Id` is Id128 or another array of bytes in a struct.
template <typename Id = Id128>
Result<Id> parse_id(std::string_view bytes, std::string_view what) {
  Id id;
  if (bytes.size() != id.bytes.size()) return Error(Errc::corrupt, fmt::format("{}: an id has the wrong size", what));
  std::ranges::copy(bytes, id.bytes.begin());  // cairn-allow(memcpy): an identifier
  return id;
}

}  // namespace cairn::control
