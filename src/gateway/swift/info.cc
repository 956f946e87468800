#include "gateway/swift/info.h"

#include <nlohmann/json.hpp>

#include "gateway/objects/entity.h"
#include "gateway/swift/limits.h"

namespace cairn::swift {

std::string render_info(const Settings& settings, const std::vector<std::string>& pools) {
  using nlohmann::json;
  const json digests = {"sha1", "sha256", "sha512"};
  json policies = json::array();
  for (const std::string& pool : pools) policies.push_back({{"name", pool}, {"aliases", pool}});
  policies.front()["default"] = true;
  json info = {
      {"swift",
       {{"version", "2.30.0"},  // of the API that is implemented
        {"max_file_size", kMaxFileBytes},
        {"max_object_name_length", kMaxObjectName},
        {"max_container_name_length", kMaxContainerName},
        {"max_account_name_length", 64 + kAccountPrefix.size()},
        {"account_listing_limit", kMaxListing},
        {"container_listing_limit", kMaxListing},
        {"max_header_size", kMaxHeaderBytes},
        {"extra_header_count", 0},
        {"max_meta_name_length", kMaxMetaName},
        {"max_meta_value_length", kMaxMetaValue},
        {"max_meta_count", kMaxMetaCount},
        {"max_meta_overall_size", kMaxMetaBytes},
        {"allow_account_management", false},
        {"account_autocreate", true},
        {"strict_cors_mode", true},
        {"policies", policies}}},
      {"slo",
       {{"max_manifest_segments", objects::kMaxManifestSegments},
        {"max_manifest_size", objects::kMaxManifestBytes},
        {"min_segment_size", 1},
        {"allow_async_delete", false}}},
      {"dlo", {{"max_segments", objects::kMaxDynamicSegments}}},
      {"symlink", {{"symloop_max", objects::kMaxSymlinkHops}, {"static_links", true}}},
      {"tempurl",
       {{"methods", {"GET", "HEAD", "PUT", "POST", "DELETE"}},
        {"allowed_digests", digests},
        {"outgoing_remove_headers", json::array({"x-object-meta-*"})},
        {"outgoing_allow_headers", json::array({"x-object-meta-public-*"})}}},
      {"formpost", {{"allowed_digests", digests}}},
      {"bulk_delete", {{"max_deletes_per_request", kMaxBulkDeletes}, {"max_failed_deletes", kMaxBulkFailures}}},
      {"bulk_upload",
       {{"max_containers_per_extraction", kMaxBulkContainers},
        {"max_failed_extractions", kMaxBulkFailures},
        {"formats", {"tar", "tar.gz"}}}},
      {"versioned_writes", {{"allowed_flags", {"x-versions-location", "x-history-location"}}}},
      {"tempauth", {{"account_acls", true}}}};
  for (const char* const name : {"object_versioning", "container_quotas", "account_quotas", "staticweb"})
    info[name] = json::object();
  if (!settings.domains.empty()) info["domain_remap"] = json::object();
  if (!settings.keystone_url.empty()) info["keystoneauth"] = json::object();
  return info.dump();
}

}  // namespace cairn::swift
