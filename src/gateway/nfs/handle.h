// A file handle. It names no gateway and no path, so it outlives restarts, failovers and renames.
//
// The signature keeps a client from making up the handle of a file whose directory it may not search. It is not what
// keeps clients within their exports: each request is checked against those of the file system that its handle names.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/endian.h"
#include "base/id.h"
#include "file/types.h"

namespace cairn::nfs {

struct Handle {
  static constexpr uint32_t kVersion = 1;

  Le32 version;
  Le32 snapshot;
  Le64 inode;
  Id128 file_system;
  std::array<uint8_t, 12> signature{};  // SipHash-2-4 of the above, cut short

  static Handle make(Id128 file_system, Id128 key, file::Node node);
  // None: it is not of this layout. The signature is not checked.
  static std::optional<Handle> parse(std::string_view bytes);

  bool is_signed_with(Id128 key) const;
  file::Node node() const { return {inode, snapshot}; }
  std::string_view bytes() const { return {reinterpret_cast<const char*>(this), sizeof *this}; }
};
static_assert(sizeof(Handle) == 44);

}  // namespace cairn::nfs
