#include "node/cluster/cluster_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "base/decimal.h"
#include "node/directory/files.h"
#include "reactor/address.h"

namespace cairn::node {
namespace {

constexpr std::array<std::string_view, 3> kStageNames = {"founding", "joining", "member"};

}  // namespace

Result<std::optional<ClusterFile>> ClusterFile::load(const std::string& directory) {
  const std::string path = path_in(directory);
  if (!exists(path)) return std::optional<ClusterFile>();
  TRY(const std::string bytes, read_small_file(path));
  const auto document = nlohmann::json::parse(bytes, nullptr, false);
  const auto text = [&](const char* name) {
    const auto found = document.find(name);
    return found != document.end() && found->is_string() ? found->get<std::string>() : "";
  };
  const auto* const stage = std::ranges::find(kStageNames, text("stage"));
  ClusterFile file{.cluster = Id128::parse(text("cluster_id")).value_or(Id128{}),
                   .stage = static_cast<Stage>(stage - kStageNames.begin()),
                   .address = text("address"),
                   .etcd_client = text("etcd_client"),
                   .etcd_peer = text("etcd_peer"),
                   .authority = {text("authority_certificate"), text("authority_key")},
                   .host = text("host"),
                   .key_generation = parse_decimal(text("key_generation")).value_or(0)};
  if (file.cluster.is_zero() || stage == kStageNames.end() || !Address::parse(file.address) ||
      !Address::parse(file.etcd_client) || !Address::parse(file.etcd_peer)) {
    return Error(Errc::corrupt, fmt::format("{} is corrupt; restore it from a backup, or remove this node from the "
                                            "cluster and join again with an empty data directory",
                                            path));
  }
  for (const auto& seed : document.value("seeds", nlohmann::json::array())) {
    if (seed.is_string()) file.seeds.push_back(seed.get<std::string>());
  }
  return std::optional(std::move(file));
}

Result<void> ClusterFile::save(const std::string& directory) const {
  nlohmann::json document = {{"cluster_id", cluster.to_string()},
                             {"stage", kStageNames[static_cast<size_t>(stage)]},
                             {"address", address},
                             {"etcd_client", etcd_client},
                             {"etcd_peer", etcd_peer},
                             {"seeds", seeds},
                             {"authority_certificate", authority.certificate},
                             {"authority_key", authority.key}};
  if (!host.empty()) document["host"] = host;
  if (key_generation > 0) document["key_generation"] = std::to_string(key_generation);
  // So that no change by the node is one of a single bit, which would be taken for corruption.
  document["digest"] = std::hash<std::string>()(document.dump());
  return write_file_durably(path_in(directory), document.dump(2) + "\n", 0600);
}

}  // namespace cairn::node
