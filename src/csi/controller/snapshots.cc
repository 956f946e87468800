// The controller's snapshots. That of an NVMe volume is a clone without a target, because a snapshot in Cairn can't
// outlive its volume. That of an NFS volume is a snapshot of the file system.
#include <fmt/core.h>

#include <map>
#include <utility>

#include "csi/common/names.h"
#include "csi/controller/controller_service.h"
#include "csi/controller/pages.h"
#include "csi/controller/parameters.h"

namespace cairn::csi {
namespace {

v1::Snapshot snapshot_message(const SnapshotHandle& handle, const std::string& source_id, int64_t created_unix_ns) {
  v1::Snapshot snapshot;
  snapshot.set_snapshot_id(handle.to_string());
  snapshot.set_source_volume_id(source_id);
  snapshot.mutable_creation_time()->set_seconds(created_unix_ns / seconds(1).ns);
  snapshot.mutable_creation_time()->set_nanos(static_cast<int32_t>(created_unix_ns % seconds(1).ns));
  snapshot.set_ready_to_use(true);
  return snapshot;
}

// `only`: the name of a file system's snapshot; empty for all.
std::vector<v1::Snapshot> snapshots_in(const Resource& resource, const std::string& only = "") {
  std::vector<v1::Snapshot> found;
  if (resource.is_snapshot()) {
    found.push_back(snapshot_message({resource.handle}, resource.label(kSourceLabel), resource.created_unix_ns));
    found.back().set_size_bytes(static_cast<int64_t>(resource.bytes));
  }
  for (const FileSnapshot& one : resource.snapshots) {
    if (!only.empty() && one.name != only) continue;
    found.push_back(snapshot_message({resource.handle, one.name}, resource.handle.to_string(), one.created_unix_ns));
  }
  return found;
}

}  // namespace

Result<Resource> ControllerService::find_snapshot(const SnapshotHandle& snapshot) {
  TRY(Resource holder, cluster_.find(snapshot.holder));
  // Kubernetes knows it by the name that it had.
  holder.handle = snapshot.holder;
  if (!snapshots_in(holder, snapshot.name).empty()) return holder;
  return Error(Errc::not_found, fmt::format("there is no snapshot '{}'", snapshot.to_string()));
}

Result<std::vector<v1::Snapshot>> ControllerService::snapshots_named(const std::string& csi_name) {
  const Result<Resource> clone = cluster_.find_named(Protocol::nvme, name_of_snapshot_clone(options_.prefix, csi_name));
  if (clone) return snapshots_in(*clone);
  if (clone.code() != Errc::not_found) return clone.error();
  TRY(const std::vector<Resource> file_systems, cluster_.list(Protocol::nfs, options_.prefix));
  for (const Resource& file_system : file_systems) {
    if (auto found = snapshots_in(file_system, name_of_file_snapshot(csi_name)); !found.empty()) return found;
  }
  return std::vector<v1::Snapshot>();
}

Result<v1::Snapshot> ControllerService::take_snapshot(const v1::CreateSnapshotRequest& request, ResourceLabels labels) {
  TRY(const Resource source, find_volume(request.source_volume_id()));
  std::vector<v1::Snapshot> taken;
  if (source.handle.protocol == Protocol::nfs) {
    const SnapshotHandle snapshot{source.handle, name_of_file_snapshot(request.name())};
    TRY(const Resource file_system, cluster_.create_file_snapshot(snapshot));
    if (file_system.labels.contains(kDeletingLabel))
      return Error(Errc::busy, fmt::format("file system '{}' is being deleted; if it is not, remove its label {}",
                                           source.handle.name, kDeletingLabel));
    taken = snapshots_in(file_system, snapshot.name);
  } else {
    labels[kNameLabel] = request.name();
    labels[kSourceLabel] = request.source_volume_id();
    labels[kSnapshotLabel] = "true";
    if (source.labels.contains(kFirstUseLabel)) labels[kFirstUseLabel] = source.label(kFirstUseLabel);
    TRY(const Resource clone, cluster_.create({.name = name_of_snapshot_clone(options_.prefix, request.name()),
                                               .source = source.handle,
                                               .labels = std::move(labels)}));
    taken = snapshots_in(clone);
  }
  if (taken.empty()) return Error(Errc::busy, "the snapshot was removed while it was being taken");
  return taken.front();
}

Result<v1::CreateSnapshotResponse> ControllerService::create_snapshot(const v1::CreateSnapshotRequest& request) {
  TRY(check_csi_name(request.name()));
  TRY(require_field(request.source_volume_id(), "source_volume_id"));
  TRY(ResourceLabels labels, parse_snapshot_parameters(request.parameters()));
  TRY(const auto name_guard, locks_.lock(name_of_snapshot_clone(options_.prefix, request.name())));
  // Deleting a file system must not take a new snapshot along.
  TRY(const auto source_guard, locks_.lock(request.source_volume_id()));
  TRY(const std::vector<v1::Snapshot> existing, snapshots_named(request.name()));
  if (!existing.empty() && existing.front().source_volume_id() != request.source_volume_id()) {
    return Error(Errc::already_exists, fmt::format("snapshot '{}' exists already, of the volume {}", request.name(),
                                                   existing.front().source_volume_id()));
  }
  v1::CreateSnapshotResponse response;
  // A file system lists a snapshot before its writes in flight have ended. Creating it again waits for them.
  if (existing.empty() || request.source_volume_id().starts_with("nfs/")) {
    TRY(*response.mutable_snapshot(), take_snapshot(request, std::move(labels)));
  } else {
    *response.mutable_snapshot() = existing.front();
  }
  return response;
}

Result<v1::Empty> ControllerService::delete_snapshot(const v1::DeleteSnapshotRequest& request) {
  TRY(require_field(request.snapshot_id(), "snapshot_id"));
  const Result<SnapshotHandle> snapshot = SnapshotHandle::parse(request.snapshot_id());
  if (!snapshot) return v1::Empty();
  const Result<Resource> holder = find_snapshot(*snapshot);
  if (holder.code() == Errc::not_found) return v1::Empty();
  if (!holder) return holder.error();
  TRY(holder->is_snapshot() ? cluster_.remove(holder->handle) : cluster_.remove_file_snapshot(*snapshot));
  return v1::Empty();
}

Result<v1::ListSnapshotsResponse> ControllerService::list_snapshots(const v1::ListSnapshotsRequest& request) {
  std::vector<Resource> holders;
  if (request.snapshot_id().empty()) {
    TRY(holders, list_resources());
  } else if (const Result<SnapshotHandle> snapshot = SnapshotHandle::parse(request.snapshot_id())) {
    const Result<Resource> holder = find_snapshot(*snapshot);
    if (!holder && holder.code() != Errc::not_found) return holder.error();
    if (holder) holders.push_back(*holder);
  }
  const auto passes = [](const std::string& filter, const std::string& id) { return filter.empty() || filter == id; };
  std::map<std::string, v1::Snapshot> by_id;
  for (const Resource& holder : holders) {
    for (const v1::Snapshot& one : snapshots_in(holder)) {
      if (passes(request.snapshot_id(), one.snapshot_id()) &&
          passes(request.source_volume_id(), one.source_volume_id()))
        by_id[one.snapshot_id()] = one;
    }
  }
  v1::ListSnapshotsResponse response;
  const auto add = [&response](const v1::Snapshot& one) { *response.add_entries()->mutable_snapshot() = one; };
  TRY(*response.mutable_next_token(), take_page(request, by_id, add));
  return response;
}

}  // namespace cairn::csi
