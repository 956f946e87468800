#include "file/copy/snapshot_copy.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <sstream>

#include "base/printable.h"
#include "file/copy/tree_copy.h"

namespace cairn::file {
namespace {

std::string label_or_empty(const ResourceLabels& labels, const char* name) {
  return labels.contains(name) ? labels.at(name) : "";
}

std::string position_label(const TreeCopy::Plan& plan, const CopyPosition& at) {
  return fmt::format("{} {} {} {} {} {}", plan.source.to_string(), plan.snapshot, at.source_directory, at.directory,
                     at.cookie, at.offset);
}

// None: it is not of this plan.
std::optional<CopyPosition> parse_position_label(const std::string& label, const TreeCopy::Plan& plan) {
  std::istringstream words(label);
  std::string skipped;
  CopyPosition at;
  words >> skipped >> skipped >> at.source_directory >> at.directory >> at.cookie >> at.offset;
  return position_label(plan, at) == label ? std::optional(at) : std::nullopt;
}

Error copy_error(Status status, const SnapshotCopy& copy) {
  const auto failed = [&](Errc code, std::string_view cause) {
    return Error(code,
                 fmt::format("can't copy '{}@{}' to '{}': {}", copy.source, copy.snapshot, copy.destination, cause));
  };
  switch (status) {
    case Status::quota_exceeded:
      return failed(Errc::no_space, "the files exceed its quota; raise that");
    case Status::no_space:
      return failed(Errc::no_space, "the pool is full; delete data or add a device");
    case Status::unavailable:
      return failed(Errc::unavailable, "a file system does not respond; see 'cairn health'");
    case Status::exists:
    case Status::not_found:
    case Status::not_empty:
    case Status::stale:
    case Status::exports_changed:
      return failed(Errc::busy, "another request has changed one of them; send this one again");
    default:
      return failed(Errc::io_error, fmt::format("{}; see 'cairn check lost'", std::strerror(errno_of(status))));
  }
}

Task<Result<TreeCopy::Plan>> plan_tree_copy(Catalog& catalog, const SnapshotCopy& copy, const FileSystem& destination,
                                            client::CallContext context) {
  if (!destination.config.exports.empty()) {
    co_return Error(Errc::condition_failed,
                    fmt::format("clients must not use '{0}' during a copy: cairn fs revoke {0} {1}", copy.destination,
                                destination.config.exports.front().network));
  }
  if (destination.config.smb_only)
    co_return Error(Errc::condition_failed, fmt::format("remove the share of '{}' before a copy", copy.destination));
  CO_TRY(const FileSystem source, co_await catalog.find(copy.source, context));
  const auto snapshot = std::ranges::find(source.config.snapshots, copy.snapshot, &Snapshot::name);
  if (snapshot == source.config.snapshots.end()) {
    co_return Error(Errc::not_found,
                    fmt::format("file system '{}' has no snapshot '{}'", copy.source, printable(copy.snapshot)));
  }
  co_return TreeCopy::Plan{source.id, snapshot->number, destination.id, destination.config.exports_revision};
}

Task<Result<void>> check_is_empty(FileClient& files, const SnapshotCopy& copy, Id128 id, client::CallContext context) {
  const Reply listing = co_await files.call({.file_system = id, .operation = op::ReadDirectory()}, context);
  if (!listing.ok()) co_return copy_error(listing.status, copy);
  if (listing.entries.size() <= 2) co_return Result<void>();
  // Another request may have begun the copy meanwhile.
  CO_TRY(const FileSystem now, co_await Catalog(files).find(copy.destination, context));
  if (now.labels.contains(kCopyOfLabel)) co_return copy_error(Status::exists, copy);
  co_return Error(Errc::condition_failed, fmt::format("'{}' has files: copy into a new file system", copy.destination));
}

// An empty `position` completes the copy. Fails if another part has stored its progress since `before`.
Task<Result<void>> store_progress(Catalog& catalog, const SnapshotCopy& copy, const ResourceLabels& before,
                                  std::string position, client::CallContext context) {
  const auto revise = [&](ResourceLabels labels) -> Result<ResourceLabels> {
    for (const char* name : {kCopyOfLabel, kCopyPositionLabel}) {
      if (label_or_empty(labels, name) != label_or_empty(before, name)) return copy_error(Status::exists, copy);
    }
    labels[kCopyOfLabel] = copy.source + "@" + copy.snapshot;
    labels[kCopyPositionLabel] = position;
    if (position.empty()) labels.erase(kCopyPositionLabel);
    return labels;
  };
  CO_TRY(co_await catalog.set_labels(copy.destination, revise, context));
  co_return Result<void>();
}

}  // namespace

Task<Result<bool>> continue_copy(FileClient& files, SnapshotCopy copy, client::CallContext context) {
  Catalog catalog(files);
  CO_TRY(FileSystem destination, co_await catalog.find(copy.destination, context));
  ResourceLabels& labels = destination.labels;
  const std::string source = copy.source + "@" + copy.snapshot;
  const std::string earlier = label_or_empty(labels, kCopyOfLabel);
  if (!earlier.empty() && earlier != source) {
    co_return Error(Errc::condition_failed, fmt::format("'{}' is a copy of '{}': copy into a new file system",
                                                        copy.destination, printable(earlier)));
  }
  if (!earlier.empty() && !labels.contains(kCopyPositionLabel)) co_return true;
  CO_TRY(const TreeCopy::Plan plan, co_await plan_tree_copy(catalog, copy, destination, context));
  if (earlier.empty()) {
    CO_TRY(co_await check_is_empty(files, copy, destination.id, context));
    CO_TRY(co_await store_progress(catalog, copy, labels, position_label(plan, {}), context));
    labels[kCopyOfLabel] = source;
    labels[kCopyPositionLabel] = position_label(plan, {});
  }
  const std::optional<CopyPosition> position = parse_position_label(labels[kCopyPositionLabel], plan);
  if (!position) {
    co_return Error(
        Errc::not_found,
        fmt::format("the snapshot '{}' has been replaced since the copy began: remove '{}'", source, copy.destination));
  }
  // A snapshot is listed before the writes in flight have ended.
  const Reply settled = co_await files.call({.file_system = plan.source, .operation = op::AwaitSnapshot()}, context);
  if (!settled.ok()) co_return copy_error(settled.status, copy);
  TreeCopy tree(files, plan, *position, context);
  const FsResult<bool> complete = co_await tree.run(files.loop().now() + copy.work_time);
  if (!complete) co_return copy_error(complete.status(), copy);
  CO_TRY(
      co_await store_progress(catalog, copy, labels, *complete ? "" : position_label(plan, tree.position()), context));
  co_return *complete;
}

}  // namespace cairn::file
