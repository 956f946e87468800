// Starting a backup job, and waiting for it. The job runs in the cluster, and continues if the command is interrupted.
#pragma once

#include <string>

#include "cli/backup/commands.h"

namespace cairn::cli {

// Returns the job once it has ended or stands by; with "no_wait" in the body, at once.
AdminClient::Answer run_job(const Session& session, const std::string& path, nlohmann::json body);
// Also sets the exit code, if the job has failed or was cancelled.
Printed show_job(Session& session, const AdminClient::Answer& job);

}  // namespace cairn::cli
