// The documents that configure buckets and objects. Tools read a configuration and send it back, so what the gateway
// shows of an accepted one must be accepted again, and be shown in the same way.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "gateway/s3/config/acl_request.h"
#include "gateway/s3/config/documents.h"
#include "gateway/s3/config/replication_rules.h"

namespace {

using namespace cairn::s3;

template <typename Parse, typename Render>
void check_round_trip(std::string_view body, Parse parse, Render render) {
  const auto parsed = parse(body);
  if (!parsed) return;
  const std::string shown = render(*parsed);
  const auto again = parse(shown);
  ASSERT(again.has_value());
  ASSERT(render(*again) == shown);
}

S3Result<cairn::object::Tags> parse_tags(std::string_view body) { return parse_tagging(body, kMaxBucketTags); }

std::string render_replication_rules(const cairn::object::Replication::Rules& parsed) {
  return render_replication({.role = parsed.role, .rules = parsed.rules});
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view body(reinterpret_cast<const char*>(data), size);
  check_round_trip(body, &parse_lifecycle, &render_lifecycle);
  check_round_trip(body, &parse_replication, &render_replication_rules);
  check_round_trip(body, &parse_cors, &render_cors);
  check_round_trip(body, &parse_notifications, &render_notifications);
  check_round_trip(body, &parse_tags, &render_tagging);
  check_round_trip(body, &parse_lock_configuration, &render_lock_configuration);
  check_round_trip(body, &parse_legal_hold, &render_legal_hold);
  check_round_trip(body, &parse_versioning, &render_versioning);
  check_round_trip(body, &parse_default_encryption, &render_default_encryption);
  check_round_trip(body, &parse_ownership, &render_ownership);
  check_round_trip(body, &parse_public_access_block, &render_public_access_block);
  // Only a retention that is in force is stored and shown.
  if (const auto retention = parse_retention(body); retention && retention->in_force(0)) {
    check_round_trip(body, &parse_retention, &render_retention);
  }
  if (const auto tags = parse_tagging_header(body)) ASSERT(tags->size() <= kMaxObjectTags);
  (void)parse_acl(body, "owner");
  return 0;
}
