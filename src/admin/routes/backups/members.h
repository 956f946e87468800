// What the routes of remotes, schedules and backups share.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "admin/requests/json_response.h"
#include "backup/backup_manager.h"

namespace cairn::admin {

// Shorter than a client's timeout, so that the error names the remote.
inline constexpr Duration kRemoteCallTimeout = seconds(25);

// Errors: unsupported, if there is none.
Result<void> require_backups(const backup::BackupManager* manager);
// An error of a remote, for a response. Status 401 or 403 would tell the client that its own token is wrong.
Error error_of_remote(const std::string& remote, const Error& error);

// A missing member leaves the value as it is.
Result<void> revise_list(std::vector<std::string>& values, const nlohmann::json& body, const char* name, size_t limit);
Result<void> revise_selection(backup::Selection& selection, const nlohmann::json& body);

nlohmann::json backup_job_json(const backup::Job& job);

}  // namespace cairn::admin
