// Restores into a staged file system.
//
// Invariants:
// - Its content is complete exactly while kCompleteLabel has its revision and its pool's last loss.
// - A standby keeps its last complete content: in a snapshot during an update in place, and in the other of the job's
//   two slots during a full restore.
// - After op::Publish nothing writes to it, even if the system group goes back to an earlier state of the job.
#include <fmt/format.h>

#include <array>
#include <optional>
#include <sstream>
#include <utility>

#include "backup/files/destination.h"
#include "backup/files/import.h"
#include "backup/files/path_copy.h"
#include "base/internal_labels.h"
#include "control/pool_names.h"
#include "file/catalog.h"
#include "file/snapshots/stored_records.h"

namespace cairn::backup::files {
namespace {

constexpr const char* kCompleteLabel = "cairn/restored";  // "REVISION LOSS BACKUP"
constexpr const char* kJobLabel = "cairn/restored-by";
constexpr const char* kAttemptLabel = "cairn/restore-attempt";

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
  Task<Result<bool>> has_lost_copy() override;
  Task<Result<std::string>> completed_backup() override;
  Task<Result<void>> publish() override;
  Task<Result<void>> discard() override;

 private:
  using Found = std::optional<file::FileSystem>;
  using Slots = std::array<Found, 2>;
  // The snapshot from before an update. Its name is "REVISION QUOTA_BYTES QUOTA_FILES".
  struct Fallback {
    uint32_t snapshot = 0;
    uint64_t last_loss = 0;
    std::string backup{};
    SavedSettings settings{};
  };

  std::string name_of(size_t slot) const { return context_.staged_name() + (slot == 0 ? "" : "-2"); }
  Task<Result<Slots>> find_slots();
  // The one that is nearest to being published.
  size_t best_of(const Slots& slots) const;
  std::optional<Fallback> fallback_of(const file::FileSystem& staged) const;
  Task<Result<void>> save_fallback(const file::FileSystem& staged);
  Task<Result<void>> copy_fallback(const file::FileSystem& staged, Fallback fallback, size_t to_slot);
  Task<Result<void>> remove_snapshots(const file::FileSystem& staged);
  Task<Result<void>> remove_older_content(size_t complete_slot, RestoreCheckpoint& checkpoint);
  Task<Result<void>> replace_labels(const file::FileSystem& before, ResourceLabels labels);
  Task<Result<void>> clear(size_t slot, const Found& staged);
  FileAccess open(const file::FileSystem& staged) const;
  Task<Result<Found>> find(std::string name);
  // Errors: already_exists, if another file system has the name.
  Task<Result<bool>> is_published();
  // The id of the backup that it has. Empty: it is incomplete.
  std::string content_of(const file::FileSystem& staged) const;
  // None: the restore must begin with a new file system.
  std::optional<RestorePosition> find_start(const file::FileSystem& staged, const Restore& from,
                                            const RestorePosition& stored) const;
  Task<Result<file::FileSystem>> create(size_t slot, const SavedSettings& settings);
  Task<Result<void>> fill(size_t slot, FileAccess access, const Restore& from, SavedSettings settings,
                          RestoreCheckpoint& checkpoint);
  Task<Result<void>> move_entry(size_t slot, file::FileSystem published);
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

Task<Result<file::FileSystem>> NewFileSystem::create(size_t slot, const SavedSettings& settings) {
  std::string pool = context_.target.pool;
  if (pool.empty() && control::replicated_pool_named(context_.client.client().map(), settings.pool))
    pool = settings.pool;
  // Lets replace_labels() tell it from a later file system in this slot.
  const ResourceLabels labels{{kAttemptLabel, Id128::random(context_.environment.secrets).to_string()}};
  auto created = co_await catalog_.create(name_of(slot), {}, context_.environment.secrets, call_, pool, labels);
  if (created.code() == Errc::already_exists)
    co_return Error(Errc::unavailable, "an earlier attempt of the restore is still running; try again");
  co_return created;
}

Task<Result<NewFileSystem::Slots>> NewFileSystem::find_slots() {
  CO_TRY(Found first, co_await find(name_of(0)));
  CO_TRY(Found second, co_await find(name_of(1)));
  co_return Slots{std::move(first), std::move(second)};
}

size_t NewFileSystem::best_of(const Slots& slots) const {
  const auto rank = [this](const Found& staged) {
    if (!staged) return 0;
    if (!file::is_staged_name(staged->config.name)) return 3;
    if (!content_of(*staged).empty()) return 2;
    return fallback_of(*staged) ? 1 : 0;
  };
  return rank(slots[0]) > rank(slots[1]) ? 0 : 1;
}

std::optional<NewFileSystem::Fallback> NewFileSystem::fallback_of(const file::FileSystem& staged) const {
  Fallback fallback{.settings = {.pool = staged.pool}};
  uint64_t complete_revision = 0;
  std::istringstream label(label_value(staged, kCompleteLabel));
  label >> complete_revision >> fallback.last_loss >> fallback.backup;
  if (!label || fallback.last_loss != open(staged).last_loss()) return std::nullopt;
  for (const file::Snapshot& snapshot : staged.config.snapshots) {
    uint64_t revision = 0;
    std::istringstream(snapshot.name) >> revision >> fallback.settings.quota_bytes >> fallback.settings.quota_files;
    fallback.snapshot = snapshot.number;
    if (revision == complete_revision) return fallback;
  }
  return std::nullopt;
}

Task<Result<void>> NewFileSystem::save_fallback(const file::FileSystem& staged) {
  const file::Config& config = staged.config;
  const file::op::CreateSnapshot snapshot{
      fmt::format("{} {} {}", config.exports_revision, config.quota_bytes, config.quota_files)};
  FileAccess access = open(staged);
  Result<void> created = co_await access.apply({}, snapshot);
  co_return created.code() == Errc::already_exists ? Result<void>() : std::move(created);
}

Task<Result<void>> NewFileSystem::copy_fallback(const file::FileSystem& staged, Fallback fallback, size_t to_slot) {
  FileAccess from = open(staged);
  const auto validate = [&from] { return from.apply({}, file::op::AwaitSnapshot()); };
  CO_TRY(co_await validate());
  CO_TRY(const file::FileSystem copy, co_await create(to_slot, fallback.settings));
  FileAccess access = open(copy);
  client::Client& client = context_.client.client();
  const auto read_chunk = [&](Id128 chunk, uint32_t offset, uint32_t length) {
    return client.chunk_read(chunk, offset, length, call_);
  };
  CaptureSource source{.records = file::stored_records(client, staged.id, call_),
                       .snapshots = {.number = fallback.snapshot},
                       .read_chunk = read_chunk,
                       .validate = validate};
  Result<void> imported = co_await import_snapshot(std::move(source), access, context_.work.progress);
  if (imported.code() == Errc::no_space) {
    // The partial copy would keep the pool full for its other users.
    CO_TRY(co_await destroy(copy));
    co_return std::move(imported).error().with_context(
        "after an unfinished update, a promotion needs space for a second copy of the file system");
  }
  CO_TRY(std::move(imported));
  CO_TRY(co_await access.apply({}, file::op::SetQuota{fallback.settings.quota_bytes, fallback.settings.quota_files}));
  ResourceLabels labels = staged.labels;
  labels[kCompleteLabel] = fmt::format("{} {} {}", access.revision(), fallback.last_loss, fallback.backup);
  co_return co_await replace_labels(copy, std::move(labels));
}

Task<Result<void>> NewFileSystem::remove_snapshots(const file::FileSystem& staged) {
  FileAccess access = open(staged);
  for (const file::Snapshot& snapshot : staged.config.snapshots) {
    Result<void> removed = co_await access.apply({}, file::op::RemoveSnapshot{snapshot.name});
    if (!removed && removed.code() != Errc::not_found) co_return removed;
  }
  co_return Result<void>();
}

Task<Result<void>> NewFileSystem::remove_older_content(size_t complete_slot, RestoreCheckpoint& checkpoint) {
  CO_TRY(const Slots slots, co_await find_slots());
  const Found& complete = slots[complete_slot];
  const Found& other = slots[1 - complete_slot];
  if (!complete || (!other && complete->config.snapshots.empty())) co_return Result<void>();
  CO_TRY(co_await checkpoint.store());  // A deposed leader must not destroy its successor's work.
  if (other) CO_TRY(co_await destroy(*other));
  co_return co_await remove_snapshots(*complete);
}

Task<Result<void>> NewFileSystem::restore(const Restore& from, RestoreCheckpoint& checkpoint) {
  const BackupInfo& info = from.backup->info;
  CO_TRY(const SavedSettings settings, decode_value<SavedSettings>(info.attributes));
  CO_TRY(Slots slots, co_await find_slots());
  const size_t best = best_of(slots);
  if (slots[best] && !file::is_staged_name(slots[best]->config.name)) {
    if (from.update) co_return Error(Errc::condition_failed, "the standby's promotion has begun; promote it again");
    co_return Result<void>();
  }
  CO_TRY(const bool published, co_await is_published());
  if (published) co_return Result<void>();
  size_t slot = 1 - best;
  std::optional<RestorePosition> start;
  for (size_t i = 0; i < slots.size(); ++i) {
    if (!slots[i]) continue;
    if (content_of(*slots[i]) == info.id) co_return co_await remove_older_content(i, checkpoint);
    if (auto found = find_start(*slots[i], from, checkpoint.position)) {
      start = std::move(found);
      slot = i;
    }
  }
  Found& staged = slots[slot];
  if (start) {
    if (!content_of(*staged).empty()) {
      // Older content that a crash has left in the other slot would outrank the fallback.
      if (slots[1 - slot]) CO_TRY(co_await remove_older_content(slot, checkpoint));
      CO_TRY(co_await save_fallback(*staged));
    }
    checkpoint.position = *start;
  } else {
    CO_TRY(co_await checkpoint.store());  // A deposed leader must not destroy its successor's work.
    if (staged) CO_TRY(co_await destroy(*staged));
    CO_TRY(staged, co_await create(slot, settings));
    checkpoint.position = {.file_system = staged->id, .last_loss = open(*staged).last_loss(), .backup = info.id};
  }
  CO_TRY(co_await fill(slot, open(*staged), from, settings, checkpoint));
  co_return co_await remove_older_content(slot, checkpoint);
}

Task<Result<void>> NewFileSystem::fill(size_t slot, FileAccess access, const Restore& from, SavedSettings settings,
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
  std::erase_if(labels, [](const auto& label) {
    return label.first.starts_with("cairn/") && label.first != kDefaultAccessLabel;
  });
  labels[kCompleteLabel] =
      fmt::format("{} {} {}", access.revision(), checkpoint.position.last_loss, from.backup->info.id);
  // The labels are read before leadership is proved, so a deposed leader cannot replace its successor's.
  CO_TRY(const file::FileSystem before, co_await catalog_.find(name_of(slot), call_));
  CO_TRY(co_await checkpoint.store());
  co_return co_await replace_labels(before, std::move(labels));
}

Task<Result<void>> NewFileSystem::replace_labels(const file::FileSystem& before, ResourceLabels labels) {
  const auto revise = [&](const ResourceLabels& current) -> Result<ResourceLabels> {
    if (current == before.labels) return labels;
    return Error(Errc::unavailable, "another attempt of the restore is running; try again");
  };
  CO_TRY(co_await catalog_.set_labels(before.config.name, revise, call_));
  co_return Result<void>();
}

Task<Result<void>> NewFileSystem::move_entry(size_t slot, file::FileSystem published) {
  // Tells a restore of everything which losses of the pool are older than this copy.
  std::istringstream complete(published.labels[kCompleteLabel]);
  uint64_t revision = 0;
  uint64_t loss = 0;
  std::string backup;
  complete >> revision >> loss >> backup;
  if (context_.target.paths.empty()) published.labels["cairn/restored-from"] = backup;
  if (loss != 0) published.labels["cairn/restored-after-loss"] = std::to_string(loss);
  published.labels.erase(kCompleteLabel);
  published.labels.erase(kDefaultAccessLabel);
  published.labels[kJobLabel] = context_.work.job.to_string();
  return catalog_.move_entry(name_of(slot), std::move(published), call_);
}

Task<Result<bool>> NewFileSystem::has_lost_copy() {
  CO_TRY(const Slots slots, co_await find_slots());
  const Found& staged = slots[best_of(slots)];
  co_return !staged || (file::is_staged_name(staged->config.name) && content_of(*staged).empty());
}

Task<Result<std::string>> NewFileSystem::completed_backup() {
  CO_TRY(const Slots slots, co_await find_slots());
  const Found& staged = slots[best_of(slots)];
  if (!staged) co_return std::string();
  if (std::string backup = content_of(*staged); !backup.empty()) co_return backup;
  co_return fallback_of(*staged).value_or(Fallback()).backup;
}

Task<Result<void>> NewFileSystem::publish() {
  for (;;) {
    CO_TRY(const Slots slots, co_await find_slots());
    const size_t slot = best_of(slots);
    const Found& staged = slots[slot];
    const Found& other = slots[1 - slot];
    if (staged && !file::is_staged_name(staged->config.name)) {
      CO_TRY(co_await clear(1 - slot, other));
      co_return co_await move_entry(slot, *staged);
    }
    CO_TRY(const bool published, co_await is_published());
    if (published) co_return Result<void>();
    if (!staged || content_of(*staged).empty()) {
      if (const auto fallback = staged ? fallback_of(*staged) : std::nullopt) {
        if (other) CO_TRY(co_await destroy(*other));
        CO_TRY(co_await copy_fallback(*staged, *fallback, 1 - slot));
        continue;
      }
      co_return Error(
          Errc::condition_failed,
          fmt::format("the restored copy of '{}' is incomplete, or its pool has lost data since; restore it again",
                      context_.target.name));
    }
    CO_TRY(co_await remove_snapshots(*staged));
    file::op::Publish operation{.name = context_.target.name};
    if (context_.target.attach && staged->labels.contains(kDefaultAccessLabel))
      operation.exports = file::default_exports();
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
  CO_TRY(const Slots slots, co_await find_slots());
  CO_TRY(co_await clear(0, slots[0]));
  co_return co_await clear(1, slots[1]);
}

Task<Result<void>> NewFileSystem::clear(size_t slot, const Found& staged) {
  if (staged && !file::is_staged_name(staged->config.name)) {
    Result<void> moved = co_await move_entry(slot, *staged);
    if (moved.code() != Errc::already_exists) co_return moved;
  }
  if (staged) CO_TRY(co_await destroy(*staged));
  Result<void> removed = co_await catalog_.remove(name_of(slot), false, call_);
  co_return removed.code() == Errc::not_found ? Result<void>() : std::move(removed);
}

}  // namespace

std::unique_ptr<Destination> make_new_file_system(Destination::Context context) {
  return std::make_unique<NewFileSystem>(std::move(context));
}

}  // namespace cairn::backup::files
