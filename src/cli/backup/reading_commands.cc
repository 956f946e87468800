// backup list, show, files, verify, extract. With --remote they ask a node, and with --url they run `cairnd backup`.
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/typed_text.h"
#include "base/units.h"
#include "cli/backup/fields.h"
#include "cli/backup/jobs.h"
#include "cli/backup/options.h"
#include "cli/node_program.h"
#include "cli/program.h"

namespace cairn::cli {
namespace {

std::string unquoted_value(const json& value) { return value.is_string() ? value.get<std::string>() : value.dump(); }

// The options of `cairnd backup` are named after the body's members.
std::vector<std::string> offline_backup_words(const char* verb, const json& body, bool prints_json) {
  std::vector<std::string> words{node_program(), "backup", verb};
  if (prints_json) words.emplace_back("--json");
  for (const auto& [member, values] : body.items()) {
    std::string option = "--" + member;
    std::ranges::replace(option, '_', '-');
    // A single value iterates as a list of one.
    for (const json& value : values) words.insert(words.end(), {option, unquoted_value(value)});
  }
  return words;
}

AdminClient::Answer ask_offline(const char* verb, const json& body) {
  std::string output;
  TRY(const auto ended, run_program(offline_backup_words(verb, body, /*prints_json=*/true),
                                    [&output](std::string_view piece) { output += piece; }));
  if (ended.exit_code == 0) return interpret(200, output);
  // Log lines may precede the error.
  const std::string_view errors = trim_blanks(ended.errors);
  const json report = json::parse(errors.substr(errors.rfind('\n') + 1), nullptr, false);
  const json& error = part_of(report, "error");
  if (error.empty())
    return Failure{Exit::error, "io_error",
                   fmt::format("cairnd backup ended with code {}: {}", ended.exit_code, errors)};
  return Failure{static_cast<Exit>(ended.exit_code), text_of(error, "code"), error.value("message", "")};
}

// Takes the backup's id, if there is one, into the path, and the other members into the query.
std::string backup_query_path(json body, const char* suffix) {
  std::string path = "/v1/backups";
  if (body.contains("id")) path += "/" + percent_encode(take_member(body, "id")) + suffix;
  char separator = '?';
  for (const auto& [member, value] : body.items())
    path += fmt::format("{}{}={}", std::exchange(separator, '&'), member, percent_encode(unquoted_value(value)));
  return path;
}

// Joins the lists of all pages. The member "next_PARAMETER" needs no encoding.
AdminClient::Answer get_backup_pages(const Session& session, const std::string& path, const std::string& parameter) {
  const std::string next_member = "next_" + parameter;
  auto all = session.client.get(path);
  while (all && !text_of(*all, next_member.c_str()).empty()) {
    TRY(auto page, session.client.get(fmt::format("{}&{}={}", path, parameter, text_of(*all, next_member.c_str()))));
    all->erase(next_member);
    for (const auto& [member, value] : page.items()) {
      if (value.is_array()) {
        for (json& item : value) (*all)[member].push_back(std::move(item));
      } else {
        (*all)[member] = value;
      }
    }
  }
  if (all) all->erase(next_member);
  return all;
}

std::string render_backup_list(const json& answer, const Style& style) {
  Table table({"BACKUP", "KIND", "NAME", "TAKEN", right("SIZE"), right("UPLOADED"), "SCHEDULE", "CLUSTER"});
  for (const json& backup : list_of(answer, "backups")) {
    table.add({{text_of(backup, "id"), Tone::strong},
               kind_field(backup),
               text_of(backup, "name"),
               time_field(backup, "snapshot_unix_ns"),
               format_size(number_of(backup, "size_bytes")),
               format_size(number_of(backup, "uploaded_bytes")),
               text_or(backup, "schedule", "-"),
               text_of(backup, "cluster").substr(0, 8)});
  }
  std::string out = table.render_or("no backups\n", style);
  for (const json& message : list_of(answer, "unreadable"))
    out += fmt::format("unreadable: {}\n", style(Tone::bad, unquoted_value(message)));
  return out;
}

std::string render_backup(const json& backup, const Style& style) {
  const uint64_t files = number_of(backup, "files");
  return field_line("backup", style(Tone::strong, text_of(backup, "id"))) +
         field_line(kind_field(backup), text_of(backup, "name")) + render_labels(backup, 14) +
         field_line("cluster", text_of(backup, "cluster")) + field_line("chain", text_of(backup, "chain")) +
         field_line("snapshot", text_of(backup, "snapshot")) + field_line("schedule", text_of(backup, "schedule")) +
         field_line("group", text_of(backup, "group")) + field_line("taken", time_field(backup, "snapshot_unix_ns")) +
         field_line("completed", time_field(backup, "completed_unix_ns")) +
         field_line("size", format_size(number_of(backup, "size_bytes"))) +
         field_line("files", files == 0 ? "" : std::to_string(files)) +
         field_line("data", format_size(number_of(backup, "data_bytes"))) +
         field_line("uploaded", format_size(number_of(backup, "uploaded_bytes"))) +
         field_line("locked until", time_field(backup, "locked_until_unix_ns"));
}

std::string render_backup_files(const json& answer, const Style& style) {
  Table table({"TYPE", "MODE", "OWNER", right("SIZE"), "MODIFIED", "NAME"});
  for (const json& file : list_of(answer, "files")) {
    table.add({text_of(file, "type"), fmt::format("{:04o}", number_of(file, "mode")),
               fmt::format("{}:{}", number_of(file, "uid"), number_of(file, "gid")),
               format_size(number_of(file, "size_bytes")), time_field(file, "modified_unix_ns"),
               text_of(file, "name")});
  }
  return table.render_or("the directory is empty\n", style);
}

std::string render_verification(const json& result, const Style& style) {
  std::string out = fmt::format("backup {} is {}\n", text_of(result, "id"),
                                is_set(result, "ok") ? style(Tone::good, "intact") : style(Tone::bad, "damaged"));
  for (const json& damage : list_of(result, "damage")) out += fmt::format("  {}\n", unquoted_value(damage));
  return out;
}

Printed list_backups(Session& session, json body) {
  for (const char* kind : {"volume", "file_system"}) {
    if (!body.contains(kind)) continue;
    body["name"] = take_member(body, kind);
    body["kind"] = kind;
  }
  auto answer = body.contains("url") ? ask_offline("list", body)
                                     : get_backup_pages(session, backup_query_path(body, ""), "cursor");
  if (answer && !list_of(*answer, "backups").empty()) {
    std::ranges::sort((*answer)["backups"].get_ref<json::array_t&>(), {}, [](const json& backup) {
      return std::pair(number_of(backup, "snapshot_unix_ns"), number_of(backup, "completed_unix_ns"));
    });
  }
  return show(session, answer, &render_backup_list);
}

Printed show_backup(Session& session, const json& body) {
  return show(session,
              body.contains("url") ? ask_offline("show", body) : session.client.get(backup_query_path(body, "")),
              &render_backup);
}

Printed list_backup_files(Session& session, const json& body) {
  const auto answer = body.contains("url") ? ask_offline("files", body)
                                           : get_backup_pages(session, backup_query_path(body, "/files"), "after");
  return show(session, answer, &render_backup_files);
}

Printed verify_backup(Session& session, json body) {
  if (body.contains("url")) return become(offline_backup_words("verify", body, session.json));
  const std::string id = take_member(body, "id");
  const auto job = run_job(session, fmt::format("/v1/backups/{}/verify", percent_encode(id)), body);
  if (!job || is_set(body, "no_wait")) return show_job(session, job);
  const bool ok = text_of(*job, "state") == "done";
  const json& error = part_of(*job, "error");
  // An unreachable remote says nothing about the backup.
  if (!ok && text_of(error, "code") != "corrupt")
    return Failure{Exit::error, text_or(error, "code", "cancelled"), error.value("message", "the job was cancelled")};
  json damage = json::array();
  for (const json& item : list_of(*job, "items")) {
    if (text_of(item, "state") == "failed") damage.push_back(item.value("message", json()));
  }
  if (!ok && damage.empty()) damage.push_back(error.value("message", ""));
  if (!damage.empty()) session.exit = Exit::error;
  return show(session, json{{"id", id}, {"ok", damage.empty()}, {"damage", damage}}, &render_verification);
}

Printed extract_backup(Session& session, const json& body) {
  return become(offline_backup_words("extract", body, session.json));
}

CLI::Option* add_offline_options(const BodyOptions& options) {
  auto* url = options.add("--url", "url", "URL", "read this bucket directly, without a cluster");
  options.add_connection();
  for (const char* name : {"--access-key", "--key-file", "--region", "--ca-file", "--proxy"})
    options.command().get_option(name)->needs(url);
  options.add_as_of();
  return url->needs("--access-key")->needs("--key-file");
}

}  // namespace

void add_backup_reading_commands(CLI::App& backup, Action& chosen) {
  const auto reading = [&](const char* verb, const char* help, const BodyOptions::Run& run) {
    BodyOptions options(backup, chosen, verb, help, [run](Session& session, json body) -> Printed {
      if (body.contains("remote") || body.contains("url")) return run(session, std::move(body));
      return wrong_usage("give --remote NAME, or without a cluster --url, --access-key and --key-file");
    });
    options.add_remote()->excludes(add_offline_options(options));
    return options;
  };
  const BodyOptions list = reading("list", "list the backups on a remote, oldest first", &list_backups);
  list.add("--volume", "volume", "NAME", "only those of this volume");
  list.add("--fs", "file_system", "NAME", "only those of this file system")->excludes("--volume");
  const BodyOptions one = reading("show", "show a backup", &show_backup);
  const BodyOptions files = reading("files", "list a directory in the backup of a file system", &list_backup_files);
  const BodyOptions verify = reading("verify", "read a whole backup back, and report any damage", &verify_backup);
  const BodyOptions extract(backup, chosen, "extract", "write a raw image or a tar file, without a cluster",
                            &extract_backup);
  for (const BodyOptions& options : {one, files, verify, extract})
    options.add("id", "id", "ID", "the backup")->required();
  files.add("path", "path", "PATH", "the directory; default: /");
  verify.add_no_wait();
  verify.command().get_option("--no-wait")->needs("--remote");
  add_offline_options(extract)->required();
  extract.add("--output", "output", "FILE", "a new file, or - for the standard output")->required();
  extract.add("--path", "path", "PATH", "only this file or directory; may be repeated", BodyOptions::Type::list);
}

}  // namespace cairn::cli
