// Restores into a staged file system.
//
// Invariants:
// - Its content is complete exactly while kCompleteLabel has its revision and its pool's last loss.
// - After op::Publish nothing writes to it, even if the system group goes back to an earlier state of the job.
#include <fmt/format.h>

#include <optional>
#include <utility>

#include "backup/files/destination.h"
#include "backup/files/import.h"
#include "backup/files/path_copy.h"
#include "control/pool_names.h"
#include "file/catalog.h"

namespace cairn::backup::files {
namespace {

constexpr const char* kCompleteLabel = "cairn/restored";  // "REVISION LOSS BACKUP"
constexpr const char* kJobLabel = "cairn/restored-by";

std::string label_value(const file::FileSystem& file_system, const char* name) {
  return file_system.labels.contains(name) ? file_system.labels.at(name) : "";
}

class NewFileSystem final : public Destination {
 public:
  explicit NewFileSystem(Context context)
      : context_(std::move(context)),
        catalog_(context_.client, file::Catalog::Staged::visible),
        call_{.cancel = context_.work.cancel} {}

  Task<Result<void>> restore(const Restore& from, RestoreCheckpoint& checkpoint) override;
  Task<Result<void>> publish() override;
  Task<Result<void>> discard() override;

 private:
  using Found = std::optional<file::FileSystem>;

  FileAccess open(const file::FileSystem& staged) const;
  Task<Result<Found>> find(std::string name);
  // Errors: already_exists, if another file system has the name.
  Task<Result<bool>> is_published();
  // The id of the backup that it has. Empty: it is incomplete.
  std::string content_of(const file::FileSystem& staged) const;
  // None: the restore must begin with a new file system.
  std::optional<RestorePosition> find_start(const file::FileSystem& staged, const Restore& from,
                                            const RestorePosition& stored) const;
  Task<Result<file::FileSystem>> create(const SavedSettings& settings);
  Task<Result<void>> fill(FileAccess access, const Restore& from, SavedSettings settings,
                          RestoreCheckpoint& checkpoint);
  Task<Result<void>> move_entry(file::FileSystem published);
  Task<Result<void>> destroy(const file::FileSystem& staged);

  Context context_;
  file::Catalog catalog_;
  client::CallContext call_;
};

FileAccess NewFileSystem::open(const file::FileSystem& staged) const {
  FileAccess access(context_.client, staged.id, context_.target.name, call_.cancel);
  access.require_revision(staged.config.exports_revision);
  return access;
}

Task<Result<NewFileSystem::Found>> NewFileSystem::find(std::string name) {
  Result<file::FileSystem> found = co_await catalog_.find(std::move(name), call_);
  if (found) co_return Found(*std::move(found));
  if (found.code() == Errc::not_found) co_return Found();
  co_return found.error();
}

Task<Result<bool>> NewFileSystem::is_published() {
  const std::string& name = context_.target.name;
  CO_TRY(file::check_file_system_name(name));
  CO_TRY(const Found found, co_await find(name));
  if (!found || label_value(*found, kJobLabel) == context_.work.job.to_string()) co_return found.has_value();
  co_return Error(Errc::already_exists,
                  fmt::format("file system '{}' exists already; restore under another name", name));
}

std::string NewFileSystem::content_of(const file::FileSystem& staged) const {
  const std::string prefix = fmt::format("{} {} ", staged.config.exports_revision, open(staged).last_loss());
  const std::string label = label_value(staged, kCompleteLabel);
  return label.starts_with(prefix) ? label.substr(prefix.size()) : "";
}

std::optional<RestorePosition> NewFileSystem::find_start(const file::FileSystem& staged, const Restore& from,
                                                         const RestorePosition& stored) const {
  const uint64_t loss = open(staged).last_loss();
  const std::string previous = from.update && from.previous != nullptr ? from.previous->info.id : "";
  if (stored.file_system == staged.id && stored.last_loss == loss && stored.backup == from.backup->info.id &&
      (stored.since.empty() || stored.since == previous))
    return stored;
  if (previous.empty() || !context_.target.paths.empty() || content_of(staged) != previous) return std::nullopt;
  return RestorePosition{
      .file_system = staged.id, .last_loss = loss, .backup = from.backup->info.id, .since = previous};
}

Task<Result<file::FileSystem>> NewFileSystem::create(const SavedSettings& settings) {
  std::string pool = context_.target.pool;
  if (pool.empty() && control::replicated_pool_named(context_.client.client().map(), settings.pool))
    pool = settings.pool;
  auto created = co_await catalog_.create(context_.staged_name(), {}, context_.environment.secrets, call_, pool);
  if (created.code() == Errc::already_exists)
    co_return Error(Errc::unavailable, "an earlier attempt of the restore is still running; try again");
  co_return created;
}

Task<Result<void>> NewFileSystem::restore(const Restore& from, RestoreCheckpoint& checkpoint) {
  const BackupInfo& info = from.backup->info;
  CO_TRY(const SavedSettings settings, decode_value<SavedSettings>(info.attributes));
  CO_TRY(Found staged, co_await find(context_.staged_name()));
  if (staged && !file::is_staged_name(staged->config.name)) {
    if (from.update) co_return Error(Errc::condition_failed, "the standby's promotion has begun; promote it again");
    co_return Result<void>();
  }
  CO_TRY(const bool published, co_await is_published());
  if (published || (staged && content_of(*staged) == info.id)) co_return Result<void>();
  if (const auto start = staged ? find_start(*staged, from, checkpoint.position) : std::nullopt) {
    checkpoint.position = *start;
  } else {
    CO_TRY(co_await checkpoint.store());  // A deposed leader must not destroy its successor's work.
    if (staged) CO_TRY(co_await destroy(*staged));
    CO_TRY(staged, co_await create(settings));
    checkpoint.position = {.file_system = staged->id, .last_loss = open(*staged).last_loss(), .backup = info.id};
  }
  co_return co_await fill(open(*staged), from, settings, checkpoint);
}

Task<Result<void>> NewFileSystem::fill(FileAccess access, const Restore& from, SavedSettings settings,
                                       RestoreCheckpoint& checkpoint) {
  CO_TRY(co_await fence_earlier_attempts(access, checkpoint));
  // The original may have exceeded its quota, and an update may do so for a while.
  CO_TRY(co_await access.apply({}, file::op::SetQuota{.bytes = 0, .files = 0}));
  TreeReader& tree = *from.backup->tree;
  Result<void> filled;
  if (context_.target.paths.empty()) {
    TreeReader* since = checkpoint.position.since.empty() ? nullptr : from.previous->tree.get();
    filled = co_await import_tree(tree, since, access, checkpoint);
  } else {
    filled = co_await copy_paths(tree, {context_.target.paths, {}, context_.links_name()}, access, checkpoint);
  }
  CO_TRY(require_no_loss(access, checkpoint.position));
  CO_TRY(std::move(filled));
  CO_TRY(co_await fence_earlier_attempts(access, checkpoint));  // A late duplicate must not lift the quota again.
  CO_TRY(co_await access.apply({}, file::op::SetQuota{settings.quota_bytes, settings.quota_files}));

  ResourceLabels labels = from.backup->info.source.labels;
  std::erase_if(labels, [](const auto& label) { return label.first.starts_with("cairn/"); });
  labels[kCompleteLabel] =
      fmt::format("{} {} {}", access.revision(), checkpoint.position.last_loss, from.backup->info.id);
  // The labels are read before leadership is proved, so a deposed leader cannot replace its successor's.
  CO_TRY(const file::FileSystem before, co_await catalog_.find(context_.staged_name(), call_));
  CO_TRY(co_await checkpoint.store());
  const auto revise = [&](const ResourceLabels& current) -> Result<ResourceLabels> {
    if (current == before.labels) return labels;
    return Error(Errc::unavailable, "another attempt of the restore is running; try again");
  };
  CO_TRY(co_await catalog_.set_labels(context_.staged_name(), revise, call_));
  co_return Result<void>();
}

Task<Result<void>> NewFileSystem::move_entry(file::FileSystem published) {
  published.labels.erase(kCompleteLabel);
  published.labels[kJobLabel] = context_.work.job.to_string();
  return catalog_.move_entry(context_.staged_name(), std::move(published), call_);
}

Task<Result<void>> NewFileSystem::publish() {
  for (;;) {
    CO_TRY(const Found staged, co_await find(context_.staged_name()));
    if (staged && !file::is_staged_name(staged->config.name)) co_return co_await move_entry(*staged);
    CO_TRY(const bool published, co_await is_published());
    if (published) co_return Result<void>();
    if (!staged || content_of(*staged).empty()) {
      co_return Error(
          Errc::condition_failed,
          fmt::format("the restored copy of '{}' is incomplete, or its pool has lost data since; restore it again",
                      context_.target.name));
    }
    file::op::Publish operation{.name = context_.target.name};
    if (context_.target.attach) operation.exports = file::default_exports();
    FileAccess access = open(*staged);
    Result<void> renamed = co_await access.apply({}, std::move(operation));
    // A request that was sent twice meets its own fence.
    if (!renamed && !access.take_fenced()) co_return renamed;
  }
}

// Unlike Catalog::remove, it fails if the file system has been published meanwhile.
Task<Result<void>> NewFileSystem::destroy(const file::FileSystem& staged) {
  FileAccess access = open(staged);
  Result<void> destroyed = co_await access.apply({}, file::op::Destroy{.with_content = true});
  co_return destroyed.code() == Errc::not_found ? Result<void>() : std::move(destroyed);
}

Task<Result<void>> NewFileSystem::discard() {
  CO_TRY(const Found staged, co_await find(context_.staged_name()));
  if (staged && !file::is_staged_name(staged->config.name)) {
    Result<void> moved = co_await move_entry(*staged);
    if (moved.code() != Errc::already_exists) co_return moved;
  }
  if (staged) CO_TRY(co_await destroy(*staged));
  Result<void> removed = co_await catalog_.remove(context_.staged_name(), false, call_);
  co_return removed.code() == Errc::not_found ? Result<void>() : std::move(removed);
}

}  // namespace

std::unique_ptr<Destination> make_new_file_system(Destination::Context context) {
  return std::make_unique<NewFileSystem>(std::move(context));
}

}  // namespace cairn::backup::files
