// Swift's tokens: Cairn's own, and Keystone's description of one of its tokens.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "access/acl.h"
#include "base/assert.h"
#include "gateway/swift/auth/keystone.h"
#include "gateway/swift/auth/tokens.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto claims = swift::parse_token(text)) {
    ASSERT(swift::is_own_token(text));
    ASSERT(text.ends_with(claims->access_key));
  }
  if (const auto identity = swift::parse_keystone_token(text)) {
    // An empty name would make the requester anonymous.
    ASSERT(!identity->project_id.empty() && !identity->user_id.empty());
    ASSERT(identity->project_id != access::kAdministrator);
    ASSERT(!identity->project_id.contains(':'));
  }
  return 0;
}
