#include "backup/repository/bucket.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "backup/repository/errors.h"
#include "backup/repository/layout.h"

namespace cairn::backup::repo {
namespace {

// The sender of a replica chooses its modification time, and its place among the versions.
int64_t arrival_unix_s(const remote::ListEntry& version) {
  return std::max(version.modified_unix_s, version.received_unix_s);
}

// Whether the whole repository came to this bucket after that time. Added versions can't make it seem so.
Task<Result<bool>> repository_arrived_after(remote::S3Client& client, int64_t unix_s, CancelToken cancel) {
  remote::ListOptions options{.prefix = kDescriptorName};
  bool found = false;
  do {
    CO_TRY(remote::ListPage page, co_await client.list_versions(options, cancel));
    for (const remote::ListEntry& entry : page.entries) {
      if (entry.key != kDescriptorName || entry.is_delete_marker) continue;
      if (arrival_unix_s(entry) <= unix_s) co_return false;
      found = true;
    }
    options.cursor = std::move(page.cursor);
  } while (!options.cursor.empty());
  co_return found;
}

Task<Result<void>> drop_versions_after(remote::S3Client& client, std::vector<remote::ListEntry>& entries,
                                       int64_t unix_s, CancelToken cancel) {
  std::erase_if(entries, [&](const remote::ListEntry& entry) { return entry.modified_unix_s > unix_s; });
  std::set<std::string> present;
  for (const remote::ListEntry& entry : entries) {
    if (entry.received_unix_s <= unix_s) present.insert(entry.key);
  }
  const auto is_late = [&](const remote::ListEntry& entry) {
    // A pack may be replicated after its manifest, whose hashes authenticate it.
    return entry.received_unix_s > unix_s && (!entry.key.contains("/packs/") || present.contains(entry.key));
  };
  if (std::ranges::none_of(entries, is_late)) co_return Result<void>();
  // A later copy has only its sender's dates to go by.
  CO_TRY(const bool is_later_copy, co_await repository_arrived_after(client, unix_s, cancel));
  if (!is_later_copy) std::erase_if(entries, is_late);
  co_return Result<void>();
}

// True also if the server does not tell, so that one held version can't stop the pruning of all others.
Task<bool> may_be_locked_at(remote::S3Client& client, const remote::ListEntry& version, int64_t unix_s,
                            CancelToken cancel) {
  constexpr int64_t kClockMarginS = 900;  // between the remote's servers
  if (version.is_delete_marker) co_return false;
  const auto retention = co_await client.get_retention(version.key, version.version_id, cancel);
  if (!retention || retention->value_or(remote::Retention()).until_unix_s >= unix_s - kClockMarginS) co_return true;
  const auto held = co_await client.get_legal_hold(version.key, version.version_id, cancel);
  co_return !held.has_value() || *held;
}

}  // namespace

const remote::ListEntry* StoredObject::original() const {
  const remote::ListEntry* first = nullptr;
  const auto rank = [](const remote::ListEntry& entry) {
    return std::pair(arrival_unix_s(entry), entry.received_unix_s != 0);
  };
  for (const remote::ListEntry& version : std::views::reverse(versions)) {
    if (version.is_delete_marker) continue;
    if (first == nullptr || (first->received_unix_s != 0 && rank(version) < rank(*first))) first = &version;
  }
  return first;
}

Bucket::Bucket(const Environment& environment, std::shared_ptr<remote::S3Client> client, const MasterKey& key,
               const Repository::Options& options)
    : environment_(environment),
      client_(std::move(client)),
      key_(key),
      as_of_unix_ns_(options.as_of_unix_ns),
      cancel_(options.cancel),
      progress_(options.progress),
      on_damage_(options.on_damage) {}

Result<void> Bucket::check_writable() const {
  if (as_of_unix_ns_ != 0) return Error(Errc::invalid_argument, "a past state of a remote is read-only; omit --as-of");
  if (versioning_denied_) {
    return Error(Errc::permission_denied,
                 "the remote's credentials may not read the bucket's versioning, which object lock and pruning depend "
                 "on; allow s3:GetBucketVersioning");
  }
  return {};
}

Task<Result<void>> Bucket::connect() {
  auto versioning = co_await client_->versioning(cancel_);
  // Credentials that may only access objects are enough to restore.
  if (!versioning && (versioning.code() != Errc::permission_denied || as_of_unix_ns_ != 0))
    co_return std::move(versioning).error();
  versioning_denied_ = !versioning;
  versioned_ = versioning && *versioning != remote::Versioning::off;
  if (as_of_unix_ns_ != 0 && !versioned_) {
    co_return Error(Errc::invalid_argument, "the bucket has no versioning, so it keeps no past state; omit --as-of");
  }
  co_return Result<void>();
}

Task<Result<void>> Bucket::refresh() {
  CO_TRY(refreshed_unix_s_, co_await client_->server_time_unix_s(cancel_));
  refreshed_at_ = environment_.loop.now();
  if (!versioned_) co_return Result<void>();
  auto lock = co_await client_->lock_configuration(cancel_);
  if (!lock) co_return std::move(lock).error().with_context("cannot read the bucket's object lock configuration");
  lock_ = *lock;
  co_return Result<void>();
}

int64_t Bucket::server_unix_s() const {
  return refreshed_unix_s_ + (environment_.loop.now() - refreshed_at_).ms() / 1000;
}

int64_t Bucket::lock_period_s() const {
  constexpr int64_t kMaxDays = 36'525;  // keeps dates in nanoseconds from overflowing
  return lock_.enabled ? std::min<int64_t>(lock_.default_days, kMaxDays) * 86400 : 0;
}

std::optional<remote::Retention> Bucket::pack_retention() const {
  if (lock_period_s() == 0) return std::nullopt;
  return remote::Retention{lock_.default_mode, server_unix_s() + lock_period_s() * 3 / 2};
}

Task<Result<void>> Bucket::put(std::string name, remote::Body body, remote::PutOptions options, CancelToken cancel) {
  CO_TRY(check_writable());
  const size_t bytes = body.size();
  CO_TRY(co_await client_->put(std::move(name), std::move(body), std::move(options), cancel));
  if (progress_ != nullptr) progress_->transferred_bytes += bytes;
  co_return Result<void>();
}

Task<Result<void>> Bucket::put_if_absent(std::string name, std::string body, remote::PutOptions options) {
  remote::PutOptions conditional = options;
  conditional.headers["if-none-match"] = "*";
  Result<void> created = co_await put(name, remote::Body(body), std::move(conditional), cancel_);
  if (created.code() != Errc::unsupported && created.code() != Errc::invalid_argument) co_return std::move(created);
  co_return co_await put(name, remote::Body(body), std::move(options), cancel_);
}

Task<Result<remote::GetResult>> Bucket::get(std::string name, remote::GetOptions options) {
  auto result = co_await client_->get(std::move(name), std::move(options), cancel_);
  if (result && progress_ != nullptr) progress_->transferred_bytes += result->body.size();
  co_return std::move(result);
}

Task<Result<remote::ListPage>> Bucket::list_page(remote::ListOptions options) {
  const auto list = versioned_ ? &remote::S3Client::list_versions : &remote::S3Client::list;
  const bool lists_folders = !options.delimiter.empty();  // an object of any date can hide one
  auto page = co_await (*client_.*list)(std::move(options), cancel_);
  if (page && as_of_unix_ns_ != 0 && !lists_folders) {
    CO_TRY(co_await drop_versions_after(*client_, page->entries, as_of_unix_ns_ / seconds(1).ns, cancel_));
  }
  co_return std::move(page);
}

Task<Result<void>> Bucket::check_not_hidden(std::string prefix) {
  for (size_t end = prefix.find('/'); end != std::string::npos; end = prefix.find('/', end + 1)) {
    const std::string name = prefix.substr(0, end);
    // Unlike a GET, a listing also finds a version that is behind a delete marker or needs an SSE-C key.
    remote::ListOptions options{.prefix = name, .delimiter = "/"};
    const auto is_stray = [&](const remote::ListEntry& entry) { return entry.key == name && !entry.is_delete_marker; };
    bool found = false;
    do {
      auto page = co_await list_page(options);
      if (page.code() == Errc::permission_denied) break;  // a policy may allow only longer prefixes
      if (!page) co_return std::move(page).error();
      found = std::ranges::any_of(page->entries, is_stray);
      options.cursor = std::move(page->cursor);
    } while (!found && !options.cursor.empty());
    if (!found) continue;
    co_return Error(Errc::corrupt,
                    fmt::format("the object {} is not part of a backup, and may hide the backups below it from "
                                "listings; delete all its versions, or restore backups by their ids, without --as-of",
                                name));
  }
  co_return Result<void>();
}

Task<Result<StoredObject>> Bucket::find(std::string name) {
  ObjectLister lister(*this, name);
  CO_TRY(auto first, co_await lister.next());
  if (first && first->name == name) co_return std::move(*first);
  co_return StoredObject{.name = std::move(name)};
}

Task<Result<bool>> Bucket::remove(const StoredObject& object) {
  CO_TRY(check_writable());
  for (const remote::ListEntry& version : object.versions) {
    const int64_t asked_unix_s = server_unix_s();
    auto removed = co_await client_->remove(object.name, {.version_id = version.version_id}, cancel_);
    if (removed.code() == Errc::permission_denied && lock_.enabled) {
      if (co_await may_be_locked_at(*client_, version, asked_unix_s, cancel_)) co_return false;
      co_return std::move(removed).error().with_context(
          "cannot delete an unlocked version; allow s3:DeleteObjectVersion");
    }
    if (!removed) co_return std::move(removed).error();
  }
  co_return true;
}

Task<Result<std::optional<remote::Retention>>> Bucket::retention_of(const remote::ListEntry& version) {
  auto found = co_await client_->get_retention(version.key, version.version_id, cancel_);
  if (found.code() == Errc::permission_denied)
    co_return std::move(found).error().with_context("object lock needs s3:GetObjectRetention");
  co_return std::move(found);
}

Task<Result<remote::LockMode>> Bucket::retain(const remote::ListEntry& version, int64_t needed_unix_s) {
  ASSERT(lock_period_s() > 0);
  CO_TRY(const auto current, co_await retention_of(version));
  if (current && current->until_unix_s >= needed_unix_s) co_return current->mode;
  remote::Retention wanted = *pack_retention();
  wanted.until_unix_s = std::max(wanted.until_unix_s, needed_unix_s);
  // Servers refuse to change the mode of a retention that is in force.
  if (current && current->until_unix_s >= server_unix_s()) wanted.mode = current->mode;
  auto extended = co_await client_->put_retention(version.key, version.version_id, wanted, cancel_);
  if (!extended)
    co_return std::move(extended).error().with_context(
        "cannot extend the object lock (if only this object keeps failing, back up with --full)");
  co_return wanted.mode;
}

Task<Result<std::optional<StoredObject>>> ObjectLister::next() {
  // The versions of a page's last object may continue on the next page.
  while (listed_.size() < 2 && !ended_) {
    CO_TRY(remote::ListPage page, co_await bucket_.list_page(options_));
    for (remote::ListEntry& entry : page.entries) {
      if (!entry.key.starts_with(options_.prefix) || (!listed_.empty() && entry.key < listed_.back().name)) {
        co_return Error(Errc::protocol_error,
                        "the server does not list keys by prefix in ascending order; use a general-purpose bucket");
      }
      if (listed_.empty() || listed_.back().name != entry.key) listed_.push_back({.name = entry.key});
      listed_.back().versions.push_back(std::move(entry));
    }
    ended_ = page.cursor.empty();
    options_.cursor = std::move(page.cursor);
  }
  std::optional<StoredObject> object;
  if (!listed_.empty()) {
    object = std::move(listed_.front());
    listed_.pop_front();
  }
  co_return std::move(object);
}

Task<Result<std::vector<StoredObject>>> ObjectLister::next_batch(size_t limit) {
  std::vector<StoredObject> batch;
  while (batch.size() < limit) {
    CO_TRY(auto object, co_await next());
    if (!object) break;
    batch.push_back(std::move(*object));
  }
  co_return std::move(batch);
}

VersionReader::VersionReader(Bucket& bucket, std::string name, uint64_t offset, uint64_t length)
    : bucket_(bucket), name_(std::move(name)), options_{.offset = offset, .length = length, .max_bytes = kMiB} {
  if (bucket.as_of_unix_ns_ == 0) version_ids_.emplace_back();  // the current version needs no listing
}

Task<Result<std::optional<std::string>>> VersionReader::next() {
  for (;;) {
    if (version_ids_.empty() && bucket_.versioned_ && !std::exchange(listed_, true)) {
      CO_TRY(const StoredObject object, co_await bucket_.find(name_));
      for (const remote::ListEntry& version : object.versions) {
        if (!version.is_delete_marker) version_ids_.push_back(version.version_id);
      }
    }
    if (version_ids_.empty() && !refusal_) co_return refusal_.error();
    if (version_ids_.empty()) co_return std::optional<std::string>();
    options_.version_id = std::move(version_ids_.front());
    version_ids_.pop_front();
    auto got = co_await bucket_.get(name_, options_);
    if (got.code() == Errc::not_found) continue;
    found_ = true;
    if (got) co_return std::optional(std::move(got->body));
    if (got.code() == Errc::too_large) co_return std::optional(std::string());
    // Only this version may be archived, or need a key that the server lacks.
    if (!is_refused_object(got.code())) co_return std::move(got).error();
    if (got.code() == Errc::invalid_argument && options_.length != 0) {
      CO_TRY(const bool is_short, co_await ends_before_range());
      if (is_short) co_return std::optional(std::string());
    }
    refusal_ = std::move(got).error();
  }
}

// A range beyond the end is refused like any other bad request, so the listed size decides.
Task<Result<bool>> VersionReader::ends_before_range() {
  CO_TRY(const StoredObject object, co_await bucket_.find(name_));
  for (const remote::ListEntry& version : object.versions) {
    if (options_.version_id.empty() || version.version_id == options_.version_id)
      co_return !version.is_delete_marker && version.size <= options_.offset;
  }
  co_return false;
}

}  // namespace cairn::backup::repo
