// check repairs: the ranges that were repaired from a copy that may be outdated.
#include <fmt/format.h>

#include <memory>
#include <string>

#include "cli/commands.h"

namespace cairn::cli {
namespace {

std::string render_repair(const json& repair) {
  std::string out;
  const auto add_line = [&](const std::string& name, const json& user) {
    out += fmt::format("{}: {} bytes at offset {}\n", name, number_of(repair, "bytes"), number_of(user, "offset"));
  };
  for (const json& volume : list_of(repair, "volumes")) add_line("volume " + text_of(volume, "name"), volume);
  for (const json& file : list_of(repair, "files"))
    add_line(fmt::format("file {}:{}", text_of(file, "file_system"), text_of(file, "path")), file);
  return out.empty() ? fmt::format("chunk {}: no volume or file was found that uses it\n", text_of(repair, "chunk"))
                     : out;
}

std::string render_repairs(const json& answer, const Style& /*style*/) {
  std::string out;
  for (const json& repair : list_of(answer, "repairs")) out += render_repair(repair);
  if (out.empty()) return "no repairs are unconfirmed\n";
  for (const std::string& name : texts_of(answer, "unchecked_file_systems"))
    out += fmt::format("file system {} can't be searched\n", name);
  out += is_set(answer, "accepted") ? "these repairs are accepted\n"
                                    : "check the data in these ranges, then: cairn check repairs --accept\n";
  if (is_set(answer, "more")) out += "there are more, which are listed once these are accepted\n";
  return out;
}

}  // namespace

void add_repairs_command(CLI::App& check, Action& chosen) {
  auto* repairs = check.add_subcommand("repairs", "list ranges that were repaired from a copy that may be outdated");
  auto accepts = std::make_shared<bool>(false);
  repairs->add_flag("--accept", *accepts, "stop reporting the listed ranges; their data is not changed");
  on_command(repairs, chosen, [accepts](Session& s) {
    return show(s, s.client.post(*accepts ? "/v1/check/repairs/accept" : "/v1/check/repairs", json::object()),
                &render_repairs);
  });
}

}  // namespace cairn::cli
