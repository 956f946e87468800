#include "gateway/nfs/handle.h"

#include <cstddef>

#include "base/sha256.h"
#include "base/siphash.h"

namespace cairn::nfs {

Handle Handle::make(Id128 file_system, Id128 key, file::Node node) {
  Handle handle{.version = kVersion, .snapshot = node.snapshot, .inode = node.inode, .file_system = file_system};
  const auto mac = siphash(key, handle.bytes().substr(0, offsetof(Handle, signature)));
  for (size_t i = 0; i < handle.signature.size(); ++i) handle.signature[i] = mac[i];
  return handle;
}

std::optional<Handle> Handle::parse(std::string_view bytes) {
  Handle handle;
  if (bytes.size() != sizeof handle) return std::nullopt;
  bytes.copy(reinterpret_cast<char*>(&handle), sizeof handle);
  return handle.version == kVersion ? std::optional(handle) : std::nullopt;
}

bool Handle::is_signed_with(Id128 key) const { return equal_secret(make(file_system, key, node()).bytes(), bytes()); }

}  // namespace cairn::nfs
