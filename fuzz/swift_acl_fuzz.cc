// Swift's container and account ACLs. The normal form is what is stored, so it must parse again and grant the same.
// The input's first line is the ACL, and the rest is the requester's Referer and name.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "access/swift_acl.h"
#include "base/assert.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn::access;
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const std::string_view text = input.substr(0, input.find('\n'));
  const std::string requester[] = {std::string(input.substr(std::min(size, text.size() + 1)))};
  for (const bool for_writing : {false, true}) {
    const auto acl = ContainerAcl::parse(text, for_writing);
    if (!acl) continue;
    const auto stored = ContainerAcl::parse(acl->text(), for_writing);
    ASSERT(stored.has_value());
    ASSERT(stored->names_any(requester) == acl->names_any(requester));
    ASSERT(stored->allows_referer(requester[0]) == acl->allows_referer(requester[0]));
    ASSERT(stored->allows_listings() == acl->allows_listings());
    if (acl->allows_referer(requester[0])) ASSERT(acl->is_public() && !for_writing);
  }
  if (const auto acl = AccountAcl::parse(text)) {
    const auto stored = AccountAcl::parse(acl->text());
    ASSERT(stored.has_value() && stored->text() == acl->text());
    ASSERT(stored->level_of(requester) == acl->level_of(requester));
  }
  return 0;
}
