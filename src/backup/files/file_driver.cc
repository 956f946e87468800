// The Driver for file systems. It reaches a source by its id, because a name can be reused.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/files/capture.h"
#include "backup/files/destination.h"
#include "backup/files/file_backup.h"
#include "backup/files/lookup.h"
#include "file/catalog.h"
#include "file/snapshots/stored_records.h"

namespace cairn::backup {
namespace files {
namespace {

Task<Result<mem::BufChain>> read_in_turns(client::Client& client, Id128 chunk, engine::Extent range,
                                          client::CallContext context) {
  mem::BufChain data;
  // A short piece is the end of the chunk.
  for (uint32_t asked = 0; asked < range.length && data.size() == asked;) {
    const uint32_t length = std::min(range.length - asked, client.background_piece_bytes());
    CO_TRY(co_await client.await_turn(length, context.cancel));
    CO_TRY(mem::BufChain piece, co_await client.chunk_read(chunk, range.offset + asked, length, context));
    data.append(std::move(piece));
    asked += length;
  }
  co_return data;
}

// Snapshot::identity. After a rollback a number can repeat, but not with the same time.
struct SnapshotIdentity {
  uint32_t number = 0;
  int64_t created_unix_ns = 0;
  uint64_t last_loss = 0;  // of the pool; a loss can change a snapshot's content

  // last_loss_of_backup() reads the last field.
  auto fields(this auto& self) { return std::tie(self.number, self.created_unix_ns, self.last_loss); }
  static SnapshotIdentity of(const Snapshot& snapshot) {
    return decode_value<SnapshotIdentity>(snapshot.identity).value_or(SnapshotIdentity());
  }
  bool is_in(const file::Config& config) const {
    const auto found = std::ranges::find(config.snapshots, number, &file::Snapshot::number);
    return found != config.snapshots.end() && found->created_unix_ns == created_unix_ns;
  }
};

// What a capture relies on.
struct CaptureGuard {
  Task<Result<void>> validate() const {
    CO_TRY(const file::Config config, co_await access->describe());
    if (!snapshot.is_in(config))
      co_return Error(Errc::not_found, fmt::format("snapshot '{}@{}' has been removed", config.name, name));
    if (base.number != 0 && !base.is_in(config))
      co_return Error(Errc::unavailable, "the previous backup's snapshot was removed during the backup; try again");
    if (access->last_loss() != last_loss)
      co_return Error(Errc::unavailable, "the pool has lost data during the backup; try again");
    co_return Result<void>();
  }

  FileAccess* access = nullptr;
  std::string name{};
  SnapshotIdentity snapshot{};
  uint64_t last_loss = 0;
  SnapshotIdentity base{};
};

class FileDriver final : public Driver {
 public:
  FileDriver(const Environment& environment, file::FileClient& client) : environment_(environment), client_(client) {}

  Task<Result<std::vector<Source>>> list(CancelToken cancel) override;
  Task<Result<std::vector<Snapshot>>> snapshots(Source source, CancelToken cancel) override;
  Task<Result<std::vector<Snapshot>>> snapshot(std::vector<Source> sources, std::string name, ResourceLabels labels,
                                               CancelToken cancel) override;
  Task<Result<void>> remove_snapshot(Source source, std::string name, CancelToken cancel) override;
  Task<Result<void>> hold(Source source, std::string holder, std::set<std::string> names, CancelToken cancel) override;
  Task<Result<Captured>> capture(Source source, Snapshot snapshot, Upload upload, Work work) override;
  Task<Result<void>> restore(Restore restore, Work work) override;
  Task<Result<bool>> has_lost_copy(RestoreTarget target, Work work) override {
    co_return co_await destination(std::move(target), work)->has_lost_copy();
  }
  Task<Result<std::string>> completed_backup(RestoreTarget target, Work work) override {
    co_return co_await destination(std::move(target), work)->completed_backup();
  }
  Task<Result<void>> publish(RestoreTarget target, Work work) override {
    co_return co_await destination(std::move(target), work)->publish();
  }
  Task<Result<void>> discard(RestoreTarget target, Work work) override {
    co_return co_await destination(std::move(target), work)->discard();
  }

 private:
  FileAccess open(const Source& source, CancelToken cancel) { return {client_, source.id, source.name, cancel}; }
  std::unique_ptr<Destination> destination(RestoreTarget target, const Work& work) {
    const auto make = target.directory.empty() ? &make_new_file_system : &make_new_directory;
    return make({environment_, client_, std::move(target), work});
  }

  Environment environment_;
  file::FileClient& client_;
};

Task<Result<std::vector<Source>>> FileDriver::list(CancelToken cancel) {
  CO_TRY(const auto all, co_await file::Catalog(client_).list({.cancel = cancel}));
  std::vector<Source> sources;
  sources.reserve(all.size());
  for (const file::FileSystem& one : all)
    sources.push_back({SourceKind::file_system, one.id, one.config.name, one.labels});
  co_return sources;
}

Task<Result<std::vector<Snapshot>>> FileDriver::snapshots(Source source, CancelToken cancel) {
  FileAccess access = open(source, cancel);
  CO_TRY(const file::Config config, co_await access.describe());
  CO_TRY(auto labels,
         co_await file::read_snapshot_labels(file::stored_records(client_.client(), source.id, {.cancel = cancel})));
  const uint64_t loss = access.last_loss();
  std::vector<Snapshot> all;
  all.reserve(config.snapshots.size());
  for (const file::Snapshot& one : config.snapshots) {
    const SnapshotIdentity identity{one.number, one.created_unix_ns, loss};
    std::erase_if(labels[one.number],
                  [](const auto& label) { return label.first.starts_with(file::kHoldLabelPrefix); });
    all.push_back({one.name, encode_value(identity), one.created_unix_ns, std::move(labels[one.number]), loss});
  }
  co_return all;
}

Task<Result<std::vector<Snapshot>>> FileDriver::snapshot(std::vector<Source> sources, std::string name,
                                                         ResourceLabels labels, CancelToken cancel) {
  file::op::CreateLabeledSnapshot create{.name = name, .created_unix_ns = environment_.wall.unix_ns()};
  for (const auto& [label, value] : labels) create.labels.push_back({label, value});
  std::vector<Snapshot> taken;
  for (const Source& source : sources) {
    FileAccess access = open(source, cancel);
    const Result<void> created = co_await access.apply({}, create);
    if (!created && created.code() != Errc::already_exists) co_return created.error();
    CO_TRY(co_await access.apply({}, file::op::AwaitSnapshot()));
    CO_TRY(const auto all, co_await snapshots(source, cancel));
    const auto found = std::ranges::find(all, name, &Snapshot::name);
    if (found == all.end())
      co_return Error(Errc::not_found, fmt::format("snapshot '{}@{}' has been removed", source.name, name));
    if (found->labels != labels)
      co_return Error(Errc::already_exists,
                      fmt::format("another snapshot is named '{}@{}'; remove it", source.name, name));
    taken.push_back(*found);
  }
  co_return taken;
}

Task<Result<void>> FileDriver::remove_snapshot(Source source, std::string name, CancelToken cancel) {
  FileAccess access = open(source, cancel);
  Result<void> removed = co_await access.apply({}, file::op::RemoveSnapshot{std::move(name)});
  co_return removed.code() == Errc::not_found ? Result<void>() : std::move(removed);
}

Task<Result<void>> FileDriver::hold(Source source, std::string holder, std::set<std::string> names,
                                    CancelToken cancel) {
  FileAccess access = open(source, cancel);
  const Result<file::Config> config = co_await access.describe();
  if (!config) co_return config.code() == Errc::not_found ? Result<void>() : config.error();
  CO_TRY(auto labels,
         co_await file::read_snapshot_labels(file::stored_records(client_.client(), source.id, {.cancel = cancel})));
  const std::string label = std::string(file::kHoldLabelPrefix) + holder;
  for (const file::Snapshot& one : config->snapshots) {
    const bool is_held = labels[one.number].contains(label);
    if (is_held == names.contains(one.name)) continue;
    CO_TRY(
        co_await access.apply({}, file::op::HoldSnapshot{.number = one.number, .holder = holder, .release = is_held}));
  }
  co_return Result<void>();
}

Task<Result<Captured>> FileDriver::capture(Source source, Snapshot snapshot, Upload upload, Work work) {
  FileAccess access = open(source, work.cancel);
  // A snapshot is listed before the writes in flight have ended.
  CO_TRY(co_await access.apply({}, file::op::AwaitSnapshot()));
  CO_TRY(const file::Config config, co_await access.describe());
  CaptureGuard guard{&access, snapshot.name, SnapshotIdentity::of(snapshot), access.last_loss()};
  // Once the base is removed, chunks are overwritten in place, and their mappings look unchanged.
  const auto base = SnapshotIdentity::of(upload.base.value_or(Snapshot()));
  if (base.is_in(config) && base.number <= guard.snapshot.number && base.last_loss == guard.last_loss)
    guard.base = base;
  CO_TRY(co_await guard.validate());

  const client::CallContext context{.cancel = work.cancel, .background = true};
  const auto read_chunk = [&](Id128 chunk, uint32_t offset, uint32_t length) {
    return read_in_turns(client_.client(), chunk, {offset, length}, context);
  };
  CaptureSource from{.records = file::stored_records(client_.client(), source.id, context),
                     .snapshots = {guard.snapshot.number, guard.base.number},
                     .last_loss = guard.last_loss,
                     .read_chunk = read_chunk,
                     .validate = [&guard] { return guard.validate(); }};
  CO_TRY(Captured captured,
         co_await capture_snapshot(environment_.loop, std::move(from), std::move(upload), work.progress));
  captured.attributes = encode_value(SavedSettings{access.pool(), config.quota_bytes, config.quota_files});
  captured.has_default_access = std::ranges::all_of(file::default_exports(), [&](const file::Export& usual) {
    const auto found = std::ranges::find(config.exports, usual.network, &file::Export::network);
    return found != config.exports.end() && !found->read_only && found->root_squash == usual.root_squash;
  });
  co_return captured;
}

Task<Result<void>> FileDriver::restore(Restore restore, Work work) {
  CO_TRY(require_file_system(restore.backup->info));
  // A wrong path must fail before anything is created or replaced.
  for (const std::string& path : restore.target.paths) {
    CO_TRY(PathNames names, split_path(path));
    CO_TRY(co_await resolve_path(*restore.backup->tree, std::move(names)));
  }
  work.progress->phase = "restoring files";
  work.progress->total_bytes = restore.target.paths.empty() && !restore.update ? restore.backup->info.data_bytes : 0;
  RestoreCheckpoint checkpoint(*restore.checkpoint, environment_.tuning.checkpoint_bytes, *work.progress);
  CO_TRY(co_await checkpoint.load());
  co_return co_await destination(restore.target, work)->restore(restore, checkpoint);
}

}  // namespace
}  // namespace files

std::unique_ptr<Driver> make_file_driver(const Environment& environment, file::FileClient& files) {
  return std::make_unique<files::FileDriver>(environment, files);
}

}  // namespace cairn::backup
