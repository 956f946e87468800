// The policy of a POST form. One that accepts a form accepts no further field, and nothing once it has expired.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "gateway/s3/auth/form_policy.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view policy(reinterpret_cast<const char*>(data), size);
  cairn::s3::FormFields fields{{"bucket", "b"}, {"key", "user/a"}, {"content-type", "image/png, image/gif"}};
  if (!cairn::s3::check_form_policy(policy, fields, 0)) return 0;
  ASSERT(!cairn::s3::check_form_policy(policy, fields, INT64_MAX));
  // No condition can name it, because JSON is UTF-8.
  fields.emplace("\xff", "");
  ASSERT(!cairn::s3::check_form_policy(policy, fields, 0));
  return 0;
}
