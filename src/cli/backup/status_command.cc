// backup status, and its summary in `cairn health` and `cairn status`.
#include <fmt/format.h>

#include <algorithm>

#include "base/units.h"
#include "cli/backup/commands.h"
#include "cli/backup/fields.h"

namespace cairn::cli {
namespace {

// Health is most wanted while the cluster is too broken to report on its backups.
constexpr Duration kOffsiteLineTimeout = seconds(1);

std::string copy_age_text(const json& object, const char* member) {
  const auto unix_ns = static_cast<int64_t>(number_of(object, member));
  if (unix_ns == 0) return "-";
  return format_duration(seconds(std::max<int64_t>(1, (SystemWallClock().unix_ns() - unix_ns) / seconds(1).ns)));
}

std::string render_offsite_summary(const json& answer, const Style& style) {
  const json& summary = part_of(answer, "summary");
  const uint64_t total = number_of(summary, "total");
  if (total == 0) return "";
  const uint64_t unprotected = number_of(summary, "unprotected");
  std::string text = fmt::format("Off-site: {} of {} volumes, file systems and buckets have a healthy copy",
                                 total - unprotected, total);
  bool warns = unprotected > 0;
  for (const char* state : {"overdue", "damaged"}) {
    if (number_of(summary, state) == 0) continue;
    text += fmt::format(", {} {}", number_of(summary, state), state);
    warns = true;
  }
  if (number_of(summary, "newest_copy_unix_ns") != 0) {
    text += fmt::format("; the newest is {} old, the oldest {}", copy_age_text(summary, "newest_copy_unix_ns"),
                        copy_age_text(summary, "oldest_copy_unix_ns"));
  }
  return style(warns ? Tone::warning : Tone::plain, text);
}

std::string render_offsite_sources(const json& answer, const Style& style) {
  Table table({"KIND", "NAME", "COPY", "AGE", "REMOTE", "BACKUP", "LAST VERIFICATION", "ERROR"});
  for (const json& source : list_of(answer, "sources")) {
    table.add({kind_field(source),
               {text_of(source, "name"), Tone::strong},
               state_field(source),
               copy_age_text(source, "copy_unix_ns"),
               text_or(source, "remote", "-"),
               text_or(source, "backup", "-"),
               time_field(source, "verified_unix_ns"),
               text_of(source, "last_error")});
  }
  const std::string summary = render_offsite_summary(answer, style);
  return table.render(style) + (summary.empty() ? "" : "\n" + summary + "\n");
}

bool lacks_promised_copy(const json& source) {
  const std::string state = text_of(source, "state");
  // A bucket's rules may omit objects on purpose.
  return state != "ok" && state != "none" && state != "local" &&
         (state != "partial" || text_of(source, "kind") != "bucket");
}

Printed show_offsite_sources(Session& session) {
  const auto answer = session.client.get("/v1/protection");
  // A program that asks for JSON reads the states itself.
  if (answer && !session.json && std::ranges::any_of(list_of(*answer, "sources"), lacks_promised_copy))
    session.exit = Exit::error;
  return show(session, answer, &render_offsite_sources);
}

}  // namespace

Printed with_offsite_line(const Session& session, Printed text) {
  if (!text || session.json) return text;
  const auto answer = session.client.with_timeout(kOffsiteLineTimeout).get("/v1/protection?summary=true");
  const std::string summary = answer ? render_offsite_summary(*answer, session.style) : "";
  if (!summary.empty()) *text += fmt::format("\n{} (cairn backup status)\n", summary);
  return text;
}

void add_backup_status_command(CLI::App& backup, Action& chosen) {
  on_command(
      backup.add_subcommand(
          "status",
          "show what has an off-site copy, and how old it is; exits with 1 if one is damaged, overdue or failing"),
      chosen, &show_offsite_sources);
}

}  // namespace cairn::cli
