// Policies as users send them, and requests against those that parse.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "access/authorize.h"
#include "base/assert.h"
#include "lines.h"

namespace {

using namespace cairn::access;

class SameForEveryKey final : public Facts {
 public:
  explicit SameForEveryKey(std::string_view value) : value_(value) {}
  std::vector<std::string> values(std::string_view /*key*/) const override {
    return std::vector<std::string>(value_.empty() ? 0 : 1, std::string(value_));
  }

 private:
  std::string_view value_;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // Lines: the object's key, the value of each condition key, and then the policy.
  cairn::fuzz::Lines line(data, size);
  const std::string_view key = line();
  const SameForEveryKey facts(line());
  const auto of_user = Policy::parse(line.rest(), Policy::Kind::identity);
  const auto of_bucket = Policy::parse(line.rest(), Policy::Kind::bucket);
  ASSERT(!of_user || !of_bucket);
  BucketRules bucket{.name = "b", .owner = "owner"};
  Principal guest{.user = "ann"};
  if (of_bucket) {
    bucket.policy = *of_bucket;
    (void)of_bucket->is_public();
  } else if (of_user) {
    guest.session_policy = std::make_shared<Policy>(*of_user);
  } else {
    return 0;
  }
  const Resource resource{.account = "owner", .bucket_name = "b", .bucket = &bucket, .key = key};
  // No policy of a bucket locks its owner out, and no policy of a session grants anything.
  ASSERT(authorize({.user = "owner"}, Action::put_bucket_policy, resource, facts) == Decision::allowed);
  for (size_t i = 0; i < kActions; ++i) {
    const Decision decision = authorize(guest, static_cast<Action>(i), resource, facts);
    ASSERT(of_bucket || decision != Decision::allowed);
  }
  return 0;
}
