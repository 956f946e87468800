// The content of a backup repository as JSON. The routes and the offline commands share it, so they print the same.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "admin/requests/json_response.h"
#include "backup/repository/repository.h"

namespace cairn::admin {

inline constexpr size_t kMaxListedFiles = 1000;

struct BackupFilter {
  std::optional<backup::SourceKind> kind{};
  std::string name{};    // of the source in the chain's newest backup; empty: any
  size_t newest = 0;     // backups of each chain; 0: all
  std::string cursor{};  // the last chain of the previous page
};

std::string_view source_kind_name(backup::SourceKind kind);
// Empty: none.
Result<std::optional<backup::SourceKind>> parse_source_kind(std::string_view name);

nlohmann::json backup_json(const backup::BackupInfo& info);
// A page holds whole chains. It may be empty without being the last.
JsonTask list_backup_page(Loop& loop, backup::Repository& repository, BackupFilter filter);
JsonTask list_file_page(backup::OpenBackup& opened, std::string path, std::string after, size_t limit);

}  // namespace cairn::admin
