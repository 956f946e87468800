#include "admin/backup_listing.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "admin/routes/backups/members.h"
#include "backup/files/file_backup.h"
#include "gateway/s3/uri.h"
#include "reactor/scope.h"

namespace cairn::admin {
namespace {

using nlohmann::json;

constexpr std::array<std::string_view, 3> kSourceKindNames = {"volume", "file_system", "configuration"};
constexpr size_t kParallelChains = 8;
constexpr size_t kBackupsPerPage = 1000;
// No further chain is begun after this time, so that a distant server makes pages shorter and not late.
constexpr Duration kBackupPageTime = seconds(5);

// A chain without a readable manifest may be the wanted one.
bool excludes_chain(const BackupFilter& filter, const backup::BackupListing& listing) {
  if (listing.backups.empty()) return false;
  const backup::Source& source = listing.backups.back().source;
  return (filter.kind && source.kind != *filter.kind) || (!filter.name.empty() && source.name != filter.name);
}

Task<void> list_one_chain(backup::Repository* repository, const BackupFilter* filter, std::string chain,
                          Result<backup::BackupListing>* listing) {
  if ((filter->kind || !filter->name.empty()) && filter->newest != 1) {
    *listing = co_await repository->list(chain, 1);
    if (!*listing || excludes_chain(*filter, **listing)) co_return;
  }
  *listing = co_await repository->list(chain, filter->newest);
}

}  // namespace

std::string_view source_kind_name(backup::SourceKind kind) { return kSourceKindNames.at(std::to_underlying(kind)); }

Result<std::optional<backup::SourceKind>> parse_source_kind(std::string_view name) {
  if (name.empty()) return std::optional<backup::SourceKind>();
  const auto* const found = std::ranges::find(kSourceKindNames, name);
  if (found == kSourceKindNames.end())
    return Error(Errc::invalid_argument, "'kind' must be volume, file_system or configuration");
  return std::optional(static_cast<backup::SourceKind>(found - kSourceKindNames.begin()));
}

json backup_json(const backup::BackupInfo& info) {
  return {{"id", info.id},
          {"chain", info.chain},
          {"cluster", info.cluster.to_string()},
          {"kind", source_kind_name(info.source.kind)},
          {"name", info.source.name},
          {"source_id", info.source.id.to_string()},
          {"labels", info.source.labels},
          {"snapshot", nullable_text(info.snapshot.name)},
          {"snapshot_unix_ns", nullable_time(info.snapshot.created_unix_ns)},
          {"schedule", nullable_text(info.schedule)},
          {"group", nullable_text(info.group)},
          {"size_bytes", info.size_bytes},
          {"files", info.files},
          {"data_bytes", info.data_bytes},
          {"uploaded_bytes", info.uploaded_bytes},
          {"completed_unix_ns", nullable_time(info.completed_unix_ns)},
          {"locked_until_unix_ns", nullable_time(info.locked_until_unix_ns)}};
}

JsonTask list_backup_page(Loop& loop, backup::Repository& repository, BackupFilter filter) {
  CO_TRY(const std::vector<std::string> chains, co_await repository.list_chains());
  const Time until = loop.now() + kBackupPageTime;
  json backups = json::array();
  json unreadable = json::array();
  auto next = static_cast<size_t>(std::ranges::upper_bound(chains, filter.cursor) - chains.begin());
  do {
    std::vector<Result<backup::BackupListing>> listings(std::min(kParallelChains, chains.size() - next));
    Scope scope(loop);
    for (auto& listing : listings) scope.spawn(&list_one_chain, &repository, &filter, chains[next++], &listing);
    co_await scope.join();
    for (const auto& listing : listings) {
      if (!listing) co_return listing.error();
      if (excludes_chain(filter, *listing)) continue;
      for (const backup::BackupInfo& info : listing->backups) backups.push_back(backup_json(info));
      for (const std::string& message : listing->unreadable) unreadable.push_back(message);
    }
  } while (next < chains.size() && backups.size() < kBackupsPerPage && loop.now() < until);
  co_return json{{"backups", std::move(backups)},
                 {"unreadable", std::move(unreadable)},
                 {"next_cursor", next < chains.size() ? json(chains[next - 1]) : json()}};
}

JsonTask list_file_page(backup::OpenBackup& opened, std::string path, std::string after, size_t limit) {
  if (opened.info.source.kind != backup::SourceKind::file_system) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("backup {} is not of a file system, so it has no files to list", opened.info.id));
  }
  if (limit == 0 || limit > kMaxListedFiles)
    co_return Error(Errc::invalid_argument, fmt::format("'limit' must be from 1 to {}", kMaxListedFiles));
  if (path.empty()) path = "/";
  CO_TRY(auto found, co_await backup::list_directory(&opened, std::move(path), std::move(after), limit + 1));
  const bool more = found.size() > limit;
  if (more) found.resize(limit);
  json files = json::array();
  for (const backup::ListedFile& file : found) {
    files.push_back({{"name", file.name},
                     {"type", file.type},
                     {"size_bytes", file.size_bytes},
                     {"mode", file.mode},
                     {"uid", file.uid},
                     {"gid", file.gid},
                     {"modified_unix_ns", file.modified_unix_ns}});
  }
  // JSON cannot carry a name that is not UTF-8, so the last name is no reliable cursor.
  co_return json{{"files", std::move(files)},
                 {"more", more},
                 {"next_after", more ? json(s3::uri_encode(found.back().name, false)) : json()}};
}

}  // namespace cairn::admin
