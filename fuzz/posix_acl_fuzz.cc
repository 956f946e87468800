// POSIX ACLs in extended attributes. What parses has one encoding, and grants no more than its mode shows.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "file/acl.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  auto acl = cairn::file::Acl::parse(bytes);
  if (!acl) return 0;
  ASSERT(acl->bytes() == bytes);
  acl->set_mode(0700);
  ASSERT(acl->mode() == 0700);
  ASSERT(acl->rights_of({.uid = 1, .gid = 1}, 2) == 1);
  return 0;
}
