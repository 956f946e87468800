#include "csi/common/publish_context.h"

#include <algorithm>

#include "base/decimal.h"
#include "csi/common/text.h"

namespace cairn::csi {

Result<PublishContext> PublishContext::parse(const TextMap& map, Protocol protocol) {
  const auto value_of = [&map](const char* key) { return map.contains(key) ? map.at(key) : std::string(); };
  PublishContext context{.subsystem = value_of("subsystem"),
                         .namespace_id = parse_decimal<uint32_t>(value_of("namespace")).value_or(0),
                         .may_format = value_of("mayFormat") == "true",
                         .scoped_host = value_of("scopedHost") == "true",
                         .secret_id = value_of("secretId")};
  if (!value_of("writable").empty()) context.writable = value_of("writable") == "true";
  const std::string servers = value_of("servers");
  for (const std::string_view server : split_text(servers, ',')) {
    TRY(context.servers.emplace_back(), Address::parse(server));
  }
  const bool has_subsystem = context.namespace_id != 0 && context.subsystem.starts_with("nqn.") &&
                             std::ranges::all_of(context.subsystem, [](char c) { return c > ' ' && c != ','; });
  if (!context.servers.empty() && (protocol == Protocol::nfs || has_subsystem)) return context;
  return Error(Errc::invalid_argument,
               "the request lacks the publish context that ControllerPublishVolume returns: the CSIDriver object must "
               "have attachRequired: true");
}

void PublishContext::store(TextMap& map) const {
  std::string& list = map["servers"];
  for (const Address& server : servers) list += (list.empty() ? "" : ",") + server.to_string();
  if (!subsystem.empty()) map["subsystem"] = subsystem;
  if (namespace_id != 0) map["namespace"] = std::to_string(namespace_id);
  if (scoped_host) map["scopedHost"] = "true";
  if (!secret_id.empty()) map["secretId"] = secret_id;
  if (writable.has_value()) map["writable"] = *writable ? "true" : "false";
  if (may_format) map["mayFormat"] = "true";
}

}  // namespace cairn::csi
