// Turns the archives of `mc admin cluster iam export` and `mc admin cluster bucket export` into requests to the admin
// API, one for each group, user, service account and bucket. The node translates the policies and settings in them.
#pragma once

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/status.h"
#include "cli/migration/zip_archive.h"

namespace cairn::cli {

// The admin API's limit on a body, less the members that the command adds.
inline constexpr size_t kMaxMigrationRequestBytes = 63 * 1024;

struct ExportItem {
  std::string kind;  // "group", "user", "key" or "bucket"; without a request also "policy", "identity" or "file"
  std::string name;
  nlohmann::json request{};  // null: it can't be taken, or there is nothing to take
  std::string user{};        // of a key: it is skipped if this user is
  std::vector<std::string> omissions{};
  std::vector<std::string> notes{};
  std::vector<std::string> groups{};  // of a user
};
using ExportItems = std::vector<ExportItem>;

// Errors of both: invalid_argument, for an archive that MinIO can't have written.

bool is_iam_export(const ZipFiles& files);
// Groups come before their users, and those before their keys.
// `root_user`: MinIO's, which the archive does not name; empty if it is not known.
Result<ExportItems> read_iam_export(const ZipFiles& files, const std::string& root_user);
// `cors_origins`: those that MinIO allowed, which the archive does not name.
Result<ExportItems> read_bucket_export(const ZipFiles& files, const std::vector<std::string>& cors_origins);
// What the administrator must know about settings that these items' archives can't show.
std::vector<std::string> notes_on_buckets(const ExportItems& items);

}  // namespace cairn::cli
