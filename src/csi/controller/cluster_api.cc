#include "csi/controller/cluster_api.h"

#include <fmt/core.h>

#include <nlohmann/json.hpp>
#include <type_traits>

#include "base/decimal.h"
#include "cli/admin_client.h"
#include "csi/common/names.h"

namespace cairn::csi {
namespace {

using nlohmann::json;

constexpr const char* kLastNamespaceLabel = "csi/last-namespace";
constexpr const char* kSecretLabel = "csi/secret-id";

// `read` may throw if the response lacks a member, or has one of another type.
template <typename Read>
Result<std::invoke_result_t<Read, const json&>> read_response(const Result<json>& response, Read read) {
  if (!response) return response.error();
  try {
    return read(*response);
  } catch (const json::exception& error) {
    return Error(Errc::protocol_error, fmt::format("unexpected response of the admin API: {}", error.what()));
  }
}

// Kubernetes does not know the snapshots of schedules and backups, so it would never delete them.
bool is_automatic_snapshot(const json& snapshot) {
  const ResourceLabels labels = snapshot.value("labels", ResourceLabels());
  return labels.contains("cairn/schedule") || labels.contains("cairn/backup");
}

Resource resource_of(const json& item) {
  Resource resource{.handle = {.name = item.at("name")},
                    .pool = item.at("pool"),
                    .created_unix_ns = item.at("created_unix_ns"),
                    .labels = item.value("labels", ResourceLabels())};
  if (!item.contains("quota")) {
    resource.handle.id = Id128::parse(item.at("id").get<std::string>()).value_or(Id128());
    resource.bytes = item.at("bytes");
    resource.block_bytes = item.at("block_bytes");
    for (const json& target : item.at("targets")) resource.targets.push_back(target.at("name"));
    return resource;
  }
  resource.handle.protocol = Protocol::nfs;
  if (const json& quota = item.at("quota").at("bytes"); !quota.is_null()) resource.bytes = quota;
  if (const json nfs = item.value("nfs", json()); nfs.is_string())
    resource.nfs_port = Address::parse(nfs.get<std::string>()).value_or(Address()).port();
  for (const json& rule : item.at("exports")) resource.exports.push_back(rule.at("network"));
  for (const json& one : item.at("snapshots"))
    resource.snapshots.push_back({one.at("name"), one.at("created_unix_ns"), is_automatic_snapshot(one)});
  return resource;
}

NodeTarget node_target_of(const json& item) {
  const json labels = item.value("labels", json::object());
  NodeTarget target{.name = item.at("name"),
                    .nqn = item.at("nqn"),
                    .last_namespace_id = parse_decimal<uint16_t>(labels.value(kLastNamespaceLabel, "")).value_or(0),
                    .secret_id = labels.value(kSecretLabel, "")};
  for (const json& volume : item.at("volumes")) target.volumes.emplace(volume.at("namespace"), volume.at("name"));
  for (const json& host : item.at("hosts")) target.hosts.push_back(host.at("name"));
  return target;
}

const char* collection_of(Protocol protocol) { return protocol == Protocol::nfs ? "/v1/file-systems" : "/v1/volumes"; }

std::string reference_to(const VolumeHandle& handle) {
  return handle.protocol == Protocol::nfs ? handle.name : "id:" + handle.id.to_string();
}

std::string path_of(const VolumeHandle& handle) {
  return fmt::format("{}/{}", collection_of(handle.protocol), reference_to(handle));
}

Result<void> changed(const Result<json>& response) {
  if (!response) return response.error();
  return {};
}

Result<void> removed(const Result<json>& response) {
  return response.code() == Errc::not_found ? Result<void>() : changed(response);
}

template <typename Visit>
Result<void> visit_pages(AdminConnection& admin, const char* path, const char* member, const std::string& filter,
                         Visit visit) {
  const auto read_page = [&](const json& page) {
    for (const json& item : page.at(member)) visit(item);
    return page.at("next_cursor").is_null() ? ""
                                            : "&cursor=" + cli::percent_encode(page["next_cursor"].get<std::string>());
  };
  std::string cursor;
  do {
    TRY(cursor, read_response(admin.get(fmt::format("{}?limit=500&{}{}", path, filter, cursor)), read_page));
  } while (!cursor.empty());
  return {};
}

}  // namespace

Result<Resource> ClusterApi::find(const VolumeHandle& handle) {
  Result<Resource> named = find_named(handle.protocol, handle.name);
  const bool may_be_renamed = named ? named->handle.id != handle.id : named.code() == Errc::not_found;
  if (handle.protocol == Protocol::nfs || !may_be_renamed) return named;
  return read_response(admin_.get(path_of(handle)), resource_of);
}

Result<Resource> ClusterApi::find_named(Protocol protocol, const std::string& name) {
  if (protocol == Protocol::nfs) return read_response(admin_.get("/v1/file-systems/" + name), resource_of);
  // The route of a single volume counts its chunks and asks all gateways. The list does neither.
  const auto read_first = [](const json& page) {
    return page.at("volumes").empty() ? Resource() : resource_of(page["volumes"].at(0));
  };
  TRY(Resource first, read_response(admin_.get("/v1/volumes?limit=1&prefix=" + name), read_first));
  if (first.handle.name == name) return first;
  return Error(Errc::not_found, fmt::format("there is no volume '{}'", name));
}

Result<std::vector<Resource>> ClusterApi::list(Protocol protocol, const std::string& prefix) {
  std::vector<Resource> all;
  TRY(visit_pages(admin_, collection_of(protocol), protocol == Protocol::nfs ? "file_systems" : "volumes",
                  "prefix=" + prefix, [&all](const json& item) { all.push_back(resource_of(item)); }));
  return all;
}

Result<uint64_t> ClusterApi::available_bytes(const std::string& pool) {
  return read_response(admin_.get("/v1/pools/" + cli::percent_encode(pool.empty() ? "default" : pool)),
                       [](const json& found) { return found.at("available_bytes").get<uint64_t>(); });
}

Result<Resource> ClusterApi::create(const NewResource& wanted) {
  json body = {{"name", wanted.name}, {"labels", wanted.labels}, {"idempotent", true}};
  if (!wanted.pool.empty()) body["pool"] = wanted.pool;
  if (wanted.source) {
    body["clone_of"] = reference_to(*wanted.source);
  } else {
    body["bytes"] = wanted.bytes;
  }
  if (wanted.protocol == Protocol::nvme) {
    body["target"] = nullptr;
    if (!wanted.source) body["block_bytes"] = wanted.block_bytes;
    if (!wanted.source && !wanted.width.empty()) body["width"] = wanted.width;
  }
  return read_response(admin_.post(collection_of(wanted.protocol), body), resource_of);
}

Result<Resource> ClusterApi::grow(const VolumeHandle& handle, uint64_t bytes) {
  const char* action = handle.protocol == Protocol::nfs ? "/quota" : "/resize";
  return read_response(admin_.post(path_of(handle) + action, {{"bytes", bytes}}), resource_of);
}

Result<void> ClusterApi::set_labels(const VolumeHandle& handle, const ResourceLabels& changes) {
  if (changes.empty()) return {};
  json body;
  for (const auto& [name, value] : changes) body["labels"][name] = value.empty() ? json() : json(value);
  return changed(admin_.post(path_of(handle) + "/update", body));
}

Result<void> ClusterApi::remove(const VolumeHandle& handle) {
  if (handle.protocol == Protocol::nfs) return removed(admin_.remove(path_of(handle) + "?force=true"));
  Result<void> result = removed(admin_.remove(path_of(handle)));
  if (result.code() != Errc::condition_failed) return result;
  std::string manual;
  result =
      visit_pages(admin_, "/v1/snapshots", "snapshots", "volume=" + reference_to(handle), [&manual](const json& item) {
        if (!is_automatic_snapshot(item)) manual = item.at("name").get<std::string>();
      });
  if (!result) return removed(result.error());
  if (manual.empty()) return removed(admin_.remove(path_of(handle) + "?snapshots=true"));
  return Error(Errc::condition_failed,
               fmt::format("volume '{0}' has the snapshot '{1}', which can't outlive it: cairn snapshot remove {0}@{1}",
                           handle.name, manual));
}

Result<void> ClusterApi::remove_lost_file_system(const VolumeHandle& handle) {
  return removed(admin_.remove(path_of(handle)));
}

Result<VolumeContent> ClusterApi::content_of(const VolumeHandle& volume) {
  return read_response(admin_.get(path_of(volume)), [](const json& found) {
    VolumeContent content{.last_loss = found.value("last_loss", uint64_t{0})};
    if (found.contains("mapped_bytes")) content.mapped_bytes = found.at("mapped_bytes").get<uint64_t>();
    return content;
  });
}

Result<NodeTarget> ClusterApi::ensure_target(const std::string& target) {
  return read_response(admin_.post("/v1/targets", {{"name", target}, {"closed", true}, {"idempotent", true}}),
                       node_target_of);
}

Result<void> ClusterApi::allow_host(const std::string& target, const std::string& host_nqn, const std::string& secret) {
  TRY(changed(admin_.post("/v1/targets/" + target + "/admit", {{"host", host_nqn}, {"secret", secret}})));
  const ResourceLabels labels = {{kSecretLabel, id_of_secret(secret)}};
  return changed(admin_.post("/v1/targets/" + target + "/update", {{"labels", labels}}));
}

Result<void> ClusterApi::set_last_namespace_id(const std::string& target, uint32_t id) {
  const ResourceLabels labels = {{kLastNamespaceLabel, std::to_string(id)}};
  return changed(admin_.post("/v1/targets/" + target + "/update", {{"labels", labels}}));
}

Result<void> ClusterApi::attach(const std::string& target, const VolumeHandle& volume, uint32_t namespace_id,
                                bool exclusive) {
  return changed(admin_.post(
      "/v1/targets/" + target + "/attach",
      {{"volume", reference_to(volume)}, {"number", namespace_id}, {"exclusive", exclusive}, {"idempotent", true}}));
}

// Removing the target was a fence, too.
Result<void> ClusterApi::detach(const std::string& target, const VolumeHandle& volume) {
  return removed(
      admin_.post("/v1/targets/" + target + "/detach", {{"volume", reference_to(volume)}, {"idempotent", true}}));
}

Result<std::vector<Address>> ClusterApi::nvme_gateways() {
  return read_response(admin_.get("/v1/gateways"), [](const json& list) {
    std::vector<Address> addresses;
    for (const json& gateway : list.at("gateways")) {
      if (const auto address = Address::parse(gateway.at("nvmf").get<std::string>())) addresses.push_back(*address);
    }
    return addresses;
  });
}

// The kubelet applies fsGroup as root, and only root on the node may claim to be a user.
Result<void> ClusterApi::allow_client(const VolumeHandle& file_system, const std::string& address, bool read_only) {
  return changed(admin_.post(
      path_of(file_system) + "/allow",
      {{"network", address}, {"read_only", read_only}, {"root_squash", false}, {"privileged_ports", true}}));
}

Result<void> ClusterApi::revoke_network(const VolumeHandle& file_system, const std::string& network) {
  return removed(admin_.post(path_of(file_system) + "/revoke", {{"network", network}}));
}

Result<std::vector<Address>> ClusterApi::floating_addresses() {
  return read_response(admin_.get("/v1/addresses"), [](const json& list) {
    std::vector<Address> addresses;
    for (const json& one : list.at("addresses")) {
      if (const auto address = Address::parse(one.at("address").get<std::string>(), kNfsPort))
        addresses.push_back(*address);
    }
    return addresses;
  });
}

Result<Resource> ClusterApi::create_file_snapshot(const SnapshotHandle& snapshot) {
  return read_response(
      admin_.post(path_of(snapshot.holder) + "/snapshots", {{"name", snapshot.name}, {"idempotent", true}}),
      resource_of);
}

Result<void> ClusterApi::remove_file_snapshot(const SnapshotHandle& snapshot) {
  return removed(admin_.remove(path_of(snapshot.holder) + "/snapshots?name=" + snapshot.name));
}

Result<bool> ClusterApi::continue_copy(const SnapshotHandle& source, const VolumeHandle& file_system) {
  return read_response(
      admin_.post(path_of(file_system) + "/copy", {{"source", source.holder.name + "@" + source.name}}),
      [](const json& part) { return part.at("complete").get<bool>(); });
}

}  // namespace cairn::csi
