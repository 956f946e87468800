// What a remote S3 server sends: header lines, an empty line, and a body.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "remote/http/failure.h"
#include "remote/http/responses.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn::remote;
  std::string_view rest(reinterpret_cast<const char*>(data), size);
  HttpResponse response;
  for (size_t end = rest.find('\n'); end != 0 && end != std::string_view::npos; end = rest.find('\n')) {
    parse_header_line(rest.substr(0, end), response);
    rest.remove_prefix(end + 1);
  }
  response.body = rest;

  const Failure failure = classify_failure(response);
  if (failure.error.message().contains('\n') || failure.region.contains('\n')) __builtin_trap();
  const auto object = parse_object(response, {.offset = 2, .length = 4});
  if (object && object->body.size() > 4) __builtin_trap();
  for (const bool versions : {false, true}) {
    const auto page = parse_listing(rest, versions, "p/", {.prefix = "a"});
    if (!page) continue;
    for (const ListEntry& entry : page->entries) {
      if (!entry.key.starts_with('a')) __builtin_trap();
    }
    (void)listing_query(versions, "p/", {.cursor = page->cursor});
  }
  (void)parse_server_time(response);
  (void)parse_upload_id(rest);
  (void)parse_completed_etag(rest);
  (void)parse_tags(rest);
  (void)parse_retention(rest);
  (void)parse_versioning(rest);
  (void)parse_lock_configuration(rest);
  return 0;
}
