// Headers and query strings as Signature Version 2 reads them. What parses must also be verifiable without a crash.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/assert.h"
#include "gateway/s3/auth/sigv2.h"
#include "lines.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  // Lines: the bucket that the host names, the path, the query, and then the headers below.
  cairn::fuzz::Lines line(data, size);
  const std::string_view host_bucket = line();
  cairn::s3::AuthRequest request;
  request.method = "GET";
  request.path = line();
  request.query = line();
  for (const char* name : {"authorization", "date", "x-amz-date", "content-type", "x-amz-meta-a", "x-amz-meta-a"}) {
    const std::string_view value = line();
    if (!value.empty()) request.headers.emplace_back(name, value);
  }
  const auto parsed = cairn::s3::parse_authorization(request);
  if (!parsed || !*parsed || !(*parsed)->version_2) return 0;
  (void)cairn::s3::check_time(**parsed, 1369353600);
  // The fuzzer learns what is compared, so it may find one secret's signature. No signature fits two secrets.
  ASSERT(!cairn::s3::verify_version_2("one", **parsed, request, host_bucket) ||
         !cairn::s3::verify_version_2("another", **parsed, request, host_bucket));
  return 0;
}
