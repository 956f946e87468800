// Restores into a new directory of a file system that is in use. Only root can enter the staging directory.
//
//   /.restore-JOB/partial  ──restore()──▶  /.restore-JOB/complete  ──publish()──▶  DIRECTORY
#include <fmt/format.h>

#include <optional>
#include <utility>

#include "backup/files/destination.h"
#include "backup/files/lookup.h"
#include "backup/files/path_copy.h"
#include "base/printable.h"
#include "file/acl.h"
#include "file/catalog.h"

namespace cairn::backup::files {
namespace {

constexpr const char* kPartialName = "partial";
constexpr const char* kCompleteName = "complete";

// An extended attribute of the staging directory: all its files were written after this loss of the pool.
std::string loss_marker(uint64_t last_loss) { return fmt::format("user.cairn.{}.loss", last_loss); }

class NewDirectory final : public Destination {
 public:
  explicit NewDirectory(Context context) : context_(std::move(context)) {}

  Task<Result<void>> restore(const Restore& from, RestoreCheckpoint& checkpoint) override;
  Task<Result<bool>> has_lost_copy() override;
  Task<Result<void>> publish() override;
  Task<Result<void>> discard() override;

 private:
  struct Place {
    file::Node parent{};
    std::string name{};
    std::optional<file::Node> existing{};
  };

  // Returns the file system's id.
  Task<Result<Id128>> open();
  Task<Result<Place>> find_place();
  Task<Result<std::optional<file::Node>>> find_staging();
  Task<Result<void>> fill(TreeReader& tree, RestoreCheckpoint& checkpoint);
  Error refusal(Errc code, std::string_view cause) const {
    return {code, fmt::format("cannot restore into '{}' of file system '{}': {}", printable(context_.target.directory),
                              context_.target.name, cause)};
  }
  Error name_taken() const { return refusal(Errc::already_exists, "it exists already; name a new directory"); }

  Context context_;
  std::optional<FileAccess> access_;
};

Task<Result<Id128>> NewDirectory::open() {
  const CancelToken cancel = context_.work.cancel;
  CO_TRY(const file::FileSystem found,
         co_await file::Catalog(context_.client).find(context_.target.name, {.cancel = cancel}));
  access_.emplace(context_.client, found.id, context_.target.name, cancel);
  co_return found.id;
}

Task<Result<NewDirectory::Place>> NewDirectory::find_place() {
  CO_TRY(const PathNames names, split_path(context_.target.directory));
  if (names.empty()) co_return name_taken();
  if (names.front() == file::kSnapshotsName) co_return refusal(Errc::invalid_argument, "snapshots are read-only");
  Place place{.existing = file::Node()};
  for (const std::string& name : names) {
    if (!place.existing) co_return refusal(Errc::not_found, "its parent directory does not exist; create that first");
    place = {.parent = *place.existing, .name = name};
    CO_TRY(place.existing, co_await access_->find(place.parent, name));
  }
  co_return place;
}

// Users may be able to rename directories in the root. They must not make the job fill or remove another one.
Task<Result<std::optional<file::Node>>> NewDirectory::find_staging() {
  const Result<file::Reply> found = co_await access_->ask({}, file::op::Lookup{context_.staged_name()});
  if (found.code() == Errc::not_found) co_return std::optional<file::Node>();
  if (!found) co_return found.error();
  const file::Attributes attributes = found->file.after.value_or(file::Attributes());
  if (attributes.is_directory() && attributes.uid == 0 && (attributes.mode & 077) == 0)
    co_return std::optional(found->node);
  co_return refusal(Errc::condition_failed,
                    fmt::format("a client has changed '/{}'; remove it and restore again", context_.staged_name()));
}

Task<Result<void>> NewDirectory::restore(const Restore& from, RestoreCheckpoint& checkpoint) {
  if (from.update) co_return refusal(Errc::invalid_argument, "a standby needs a file system of its own");
  CO_TRY(const Id128 id, co_await open());
  RestorePosition& position = checkpoint.position;
  if (position.file_system != id || position.last_loss != access_->last_loss())
    position = {.file_system = id, .last_loss = access_->last_loss()};
  if (position.complete) co_return Result<void>();
  CO_TRY(const Place place, co_await find_place());
  if (place.existing) co_return name_taken();
  CO_TRY(co_await fence_earlier_attempts(*access_, checkpoint));
  for (;;) {
    Result<void> filled = co_await fill(*from.backup->tree, checkpoint);
    CO_TRY(require_no_loss(*access_, position));
    if (filled) break;
    if (!access_->take_fenced()) co_return filled;
    // A new export or another restore also changes the revision.
    CO_TRY(co_await adopt_revision(*access_, checkpoint));
  }
  position.complete = true;
  co_return co_await checkpoint.store();
}

Task<Result<void>> NewDirectory::fill(TreeReader& tree, RestoreCheckpoint& checkpoint) {
  CO_TRY(co_await access_->find_or_create({}, {context_.staged_name(), file::FileType::directory}));
  CO_TRY(const auto staging, co_await find_staging());
  if (!staging) co_return refusal(Errc::condition_failed, "a client has removed the staged files; restore again");
  RestorePosition& position = checkpoint.position;
  CO_TRY(const auto complete, co_await access_->find(*staging, kCompleteName));
  if (complete == file::Node{position.top}) co_return Result<void>();
  CO_TRY(const auto partial, co_await access_->find(*staging, kPartialName));
  if (partial != file::Node{position.top}) {
    for (const char* name : {kPartialName, kCompleteName}) CO_TRY(co_await access_->remove_tree(*staging, name));
    CO_TRY(co_await access_->apply(*staging, file::op::SetXattr{std::string(file::kDefaultAcl)}));
    CO_TRY(co_await access_->apply(*staging, file::op::SetXattr{loss_marker(position.last_loss), "1"}));
    CO_TRY(const file::Reply top,
           co_await access_->ask(*staging, file::op::Create{kPartialName, file::FileType::directory}));
    position = {.file_system = position.file_system, .last_loss = position.last_loss, .top = top.node.inode};
  }
  CO_TRY(
      co_await copy_paths(tree, {context_.target.paths, {position.top}, context_.links_name()}, *access_, checkpoint));
  co_return co_await access_->apply(*staging, file::op::Rename{kPartialName, *staging, kCompleteName});
}

Task<Result<bool>> NewDirectory::has_lost_copy() {
  if (!access_) CO_TRY(co_await open());
  CO_TRY(const auto staging, co_await find_staging());
  if (!staging) co_return true;
  CO_TRY(const file::Reply names, co_await access_->ask(*staging, file::op::ListXattrs()));
  co_return !names.data.contains(loss_marker(access_->last_loss()));
}

Task<Result<void>> NewDirectory::publish() {
  CO_TRY(co_await open());
  CO_TRY(const auto staging, co_await find_staging());
  std::optional<file::Node> partial;
  std::optional<file::Node> complete;
  if (staging) {
    CO_TRY(partial, co_await access_->find(*staging, kPartialName));
    CO_TRY(complete, co_await access_->find(*staging, kCompleteName));
  }
  CO_TRY(const Place place, co_await find_place());
  if (partial || (!complete && !place.existing))
    co_return refusal(Errc::condition_failed, "the staged files are incomplete; restore again");
  if (complete && place.existing != complete) {
    if (place.existing) co_return name_taken();
    CO_TRY(co_await access_->apply({}, file::op::Fence()));
    CO_TRY(const bool lost, co_await has_lost_copy());
    if (lost)
      co_return refusal(Errc::condition_failed, "the pool has lost data since the files were staged; restore again");
    const file::op::Rename rename{
        .name = kCompleteName, .to_directory = place.parent, .to_name = place.name, .no_replace = true};
    CO_TRY(co_await access_->apply(*staging, rename));
  }
  if (staging) CO_TRY(co_await access_->apply({}, file::op::Remove{.name = context_.staged_name(), .directory = true}));
  co_return Result<void>();
}

Task<Result<void>> NewDirectory::discard() {
  const Result<Id128> opened = co_await open();
  if (!opened) co_return opened.code() == Errc::not_found ? Result<void>() : opened.error();
  const auto staging = co_await find_staging();
  if (!staging) co_return staging.code() == Errc::condition_failed ? Result<void>() : staging.error();
  if (!*staging) co_return Result<void>();
  CO_TRY(co_await access_->apply({}, file::op::Fence()));
  // Under its old name, a late publish() could expose a directory that is half removed.
  Result<void> renamed = co_await access_->apply(**staging, file::op::Rename{kCompleteName, **staging, kPartialName});
  if (!renamed && renamed.code() != Errc::not_found) co_return renamed;
  CO_TRY(co_await access_->remove_tree(**staging, kPartialName));
  co_return co_await access_->apply({}, file::op::Remove{.name = context_.staged_name(), .directory = true});
}

}  // namespace

std::unique_ptr<Destination> make_new_directory(Destination::Context context) {
  return std::make_unique<NewDirectory>(std::move(context));
}

}  // namespace cairn::backup::files
