// fs salvage.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>

#include "base/printable.h"
#include "base/units.h"
#include "cli/confirm_plan.h"
#include "cli/files/file_systems.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

struct FileSalvageOptions {
  std::string name;
  std::string destination;
  std::string pool;
  uint32_t skip = 0;
  uint32_t limit = 10'000;
};

std::string render_damaged_files(const json& report, uint64_t skipped, const Style& style) {
  const json& files = list_of(report, "files");
  if (files.empty()) return skipped == 0 ? "no file lacks a chunk\n" : "no further file lacks a chunk\n";
  Table table({"FILE", right("UID"), right("SIZE"), right("MISSING CHUNKS"), right("LOST"), "COPY"});
  for (const json& file : files) {
    const Table::Cell verdict = text_of(file, "copy").empty() ? Table::Cell("none: no version survives", Tone::bad)
                                : is_set(file, "doubtful")    ? Table::Cell("doubtful", Tone::warning)
                                                              : Table::Cell("likely", Tone::good);
    table.add({text_of(file, "path"), std::to_string(number_of(file, "uid")), format_size(number_of(file, "size")),
               std::to_string(list_of(file, "missing_chunks").size()), format_size(number_of(file, "lost_bytes")),
               verdict});
  }
  std::string text = table.render(style);
  if (const uint64_t remaining = number_of(report, "remaining"); remaining > 0)
    text += fmt::format("... and {} more, for another run with --skip {}\n", remaining, skipped + files.size());
  return text;
}

std::string render_salvaged_files(const json& report, const Style& style) {
  if (number_of(report, "copies") == 0) return "the files have changed, and none is left to salvage\n";
  std::string text;
  for (const json& file : list_of(report, "files")) {
    if (text_of(file, "copy").empty() || number_of(file, "lost_bytes") == 0) continue;
    text += fmt::format("{} has zeroes in place of {}\n", text_of(file, "copy"),
                        format_size(number_of(file, "lost_bytes")));
  }
  return text +
         fmt::format("copied {0} files into file system {1}; to read them as root: cairn fs mount {1} DIR\n{2}\n",
                     number_of(report, "copies"), text_of(report, "destination"),
                     style(Tone::warning,
                           "Check each copy before you put it back. It can mix older and newer data, and if the file\n"
                           "was ever cloned or is a clone, it can hold another user's data."));
}

// The response comes when all is copied, so the destination's usage serves as the progress.
AdminClient::Answer salvage_with_progress(const Session& session, const std::string& path, const json& body,
                                          uint64_t total_bytes) {
  if (session.json) return session.client.post(path, body);
  const system::ProgressLine progress(true);
  auto response = std::async(std::launch::async, [&] { return session.client.post(path, body); });
  while (response.wait_for(std::chrono::seconds(1)) != std::future_status::ready) {
    const auto destination = session.client.get(file_system_path(text_of(body, "destination")));
    const uint64_t bytes = destination ? number_of(part_of(*destination, "usage"), "bytes") : 0;
    progress.show(fmt::format("{}  {} copied", bar(std::min(bytes, total_bytes), total_bytes, 30), format_size(bytes)));
  }
  return response.get();
}

Printed salvage_file_system(Session& session, const FileSalvageOptions& options) {
  const std::string path = file_system_path(options.name) + "/salvage";
  const std::string destination = options.destination.empty() ? options.name + "-salvaged" : options.destination;
  json body = {{"pool", options.pool}, {"skip", options.skip}, {"limit", options.limit}};
  const auto render_plan = [&](const json& report, const Style& style) {
    return render_damaged_files(report, options.skip, style);
  };
  const auto plan = session.client.post(path, body);
  if (!plan || number_of(*plan, "copies") == 0) return show(session, plan, render_plan);
  const std::string description =
      fmt::format("{}\nThis copies {} files, about {}, into the new file system {}. It does not change {}.",
                  render_plan(*plan, session.style), number_of(*plan, "copies"), format_size(number_of(*plan, "bytes")),
                  printable(destination), options.name);
  if (const auto declined = confirm_plan(session, *plan, description, "Copy them?")) return *declined;
  body["destination"] = destination;
  auto report = salvage_with_progress(session, path, body, number_of(*plan, "bytes"));
  if (!report && report.error().code == "already_exists") report.error().message += "; name a new one with --to";
  return show(session, report, &render_salvaged_files);
}

}  // namespace

void add_file_salvage_command(CLI::App& fs, Action& chosen) {
  const auto options = std::make_shared<FileSalvageOptions>();
  auto* command = fs.add_subcommand("salvage", "after a loss, rebuild files from surviving versions of their chunks");
  command->add_option("name", options->name, "the file system's name")->required()->type_name("NAME");
  command->add_option("--to", options->destination, "the new file system for the copies (NAME-salvaged)")
      ->type_name("NEW");
  command->add_option("--pool", options->pool, "store it in this pool (that of NAME)")->type_name("POOL");
  command->add_option("--skip", options->skip, "leave out the first N damaged files")->type_name("N");
  command->add_option("--limit", options->limit, "take at most N damaged files (10000)")->type_name("N");
  command->footer(
      "Shows a plan first. NAME is not changed, and only root can read the copies.\n\n"
      "Examples:\n  cairn fs salvage projects\n  cairn fs mount projects-salvaged /mnt/salvaged");
  on_command(command, chosen, [options](Session& s) { return salvage_file_system(s, *options); });
}

}  // namespace cairn::cli
