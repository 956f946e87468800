// audit.
#include <fmt/format.h>

#include <memory>

#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"

namespace cairn::cli {
namespace {

std::string render_audit(const json& page, const Style& style) {
  Table table({{"TIME"}, {"NODE"}, {"EVENT"}});
  for (const json& entry : list_of(page, "entries")) {
    table.add({date_of(entry, "time_unix_ns"), text_of(entry, "node_name"), text_of(entry, "text")});
  }
  std::string out = table.render_or("no entries\n", style);
  if (const std::string cursor = text_of(page, "next_cursor"); !cursor.empty())
    out += fmt::format("\nFor older entries, add: --cursor {}\n", cursor);
  for (const json& node : list_of(page, "silent")) {
    out += fmt::format("{} the entries of node {} may be missing: {}\n", style(Tone::warning, "warning:"),
                       text_of(node, "node_name"), text_of(part_of(node, "error"), "message"));
  }
  return out + warning_lines(page, style);
}

std::string audit_path(const json& query) {
  std::string path = "/v1/audit";
  for (const auto& [name, value] : query.items())
    path += fmt::format("{}{}={}", path.contains('?') ? '&' : '?', name, percent_encode(value.get<std::string>()));
  return path;
}

}  // namespace

void add_audit_command(CLI::App& app, Action& chosen) {
  auto* audit = app.add_subcommand("audit", "show who has changed what, on all nodes, newest first");
  const auto query = std::make_shared<json>(json::object());
  add_member_option(*audit, "--contains", *query, "contains", "only entries with this text")->type_name("TEXT");
  add_member_option(*audit, "--limit", *query, "limit", "how many entries to show, at most 250 (50)")->type_name("N");
  add_member_option(*audit, "--cursor", *query, "cursor", "continue after an earlier page")->type_name("CURSOR");
  on_command(audit, chosen, [query](Session& s) { return show(s, s.client.get(audit_path(*query)), &render_audit); });
}

}  // namespace cairn::cli
