// The commands of remotes, schedules and backups.
#pragma once

#include <expected>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {

void add_remote_commands(CLI::App& app, Action& chosen);
void add_schedule_commands(CLI::App& app, Action& chosen);
void add_backup_commands(CLI::App& app, Action& chosen);
// `collection` is as in the admin API's paths.
void add_label_command(CLI::App& parent, Action& chosen, const char* collection);
// These three are below "backup".
void add_backup_reading_commands(CLI::App& backup, Action& chosen);
void add_backup_job_commands(CLI::App& backup, Action& chosen);
void add_backup_status_command(CLI::App& backup, Action& chosen);

// Appends a line about off-site copies to text for people, if the node tells of them at once.
Printed with_offsite_line(const Session& session, Printed text);

}  // namespace cairn::cli
