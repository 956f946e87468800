// fs list, create, show, remove, quota, allow, revoke, snapshot.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>

#include "base/typed_text.h"
#include "base/units.h"
#include "cli/files/file_systems.h"
#include "cli/initiators.h"
#include "cli/input.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

// What the parser writes after the commands have been added.
struct FileSystemOptions {
  std::string name;
  std::string network;
  std::string pool;
  json limits = json::object();  // as typed
  json rule = json::object();
  bool flag = false;
};
using FileSystemOptionsPtr = std::shared_ptr<FileSystemOptions>;

std::string file_quota_text(const json& file_system) {
  const json& quota = part_of(file_system, "quota");
  std::string text = number_of(quota, "bytes") == 0 ? "" : format_size(number_of(quota, "bytes"));
  if (number_of(quota, "files") != 0)
    text += fmt::format("{}{} files", text.empty() ? "" : ", ", number_of(quota, "files"));
  return text.empty() ? "none" : text;
}

std::string render_exports(const json& file_system, const Style& style) {
  Table table({"NFS CLIENTS", "ACCESS", "ROOT", "PORTS", "GROUPS"});
  for (const json& rule : list_of(file_system, "exports")) {
    table.add({text_of(rule, "network"), std::string(is_set(rule, "read_only") ? "read-only" : "read-write"),
               std::string(is_set(rule, "root_squash") ? "squashed" : "trusted"),
               std::string(is_set(rule, "privileged_ports") ? "below 1024" : "any"),
               std::string(is_set(rule, "server_groups") ? "server" : "client")});
  }
  return table.render_or("NFS clients have no access\n", style);
}

std::string loopback_note(const json& file_system) {
  return note_of_loopback("NFS", text_of(file_system, "nfs"), "listen.nfs");
}

std::string render_mount_commands(const Session& session, const json& file_system, const Style& style) {
  const std::string name = text_of(file_system, "name");
  const std::string address = text_of(file_system, "nfs");
  std::string out = "Mount it with NFS or with FUSE:\n";
  if (address.empty()) {
    out += "  (this node serves no NFS; its log says why)\n";
  } else {
    auto [host, port] = reachable_address(address, session.client.endpoint());
    if (host.contains(':')) host = "[" + host + "]";
    out += fmt::format("  {}\n", style(Tone::strong, fmt::format("mount -t nfs -o vers=4.2{} {}:/{} DIR",
                                                                 port == "2049" ? "" : ",port=" + port, host, name)));
    out += fmt::format("  {}\nLet other machines in with: cairn fs allow {} NETWORK\n",
                       style(Tone::strong, fmt::format("cairn fs mount {} DIR", name)), name);
    out += fmt::format("or, for FUSE, with: cairn client-key create NAME --fs {}\n", name);
    return out + loopback_note(file_system);
  }
  return out + fmt::format("  {}\n", style(Tone::strong, fmt::format("cairn fs mount {} DIR", name)));
}

std::string render_file_snapshots(const json& file_system, const Style& style) {
  const std::string name = text_of(file_system, "name");
  if (list_of(file_system, "snapshots").empty())
    return fmt::format("no snapshots; create one with: cairn fs snapshot create {}@NAME\n", name);
  Table table({"SNAPSHOT", "CREATED"});
  for (const json& snapshot : list_of(file_system, "snapshots"))
    table.add({{name + "@" + text_of(snapshot, "name"), Tone::strong}, created_of(snapshot)});
  return table.render(style);
}

std::string render_file_holds(const json& file_system) {
  constexpr std::string_view kPrefix = "cairn/hold.";
  std::string lines;
  for (const json& snapshot : list_of(file_system, "snapshots")) {
    const json& labels = part_of(snapshot, "labels");
    for (const auto& label : labels.items()) {
      if (!label.key().starts_with(kPrefix)) continue;
      lines += labelled(
          "held", fmt::format("@{}, for backups to {}", text_of(snapshot, "name"), label.key().substr(kPrefix.size())));
    }
  }
  return lines;
}

std::string render_file_system(const Session& session, const json& file_system, const Style& style) {
  const json& usage = part_of(file_system, "usage");
  return labelled("file system", style(Tone::strong, text_of(file_system, "name"))) +
         labelled("pool", text_of(file_system, "pool")) + labelled("created", created_of(file_system)) +
         labelled("files", std::to_string(number_of(usage, "files"))) +
         labelled("size", format_size(number_of(usage, "bytes"))) +
         labelled("available", format_size(number_of(usage, "available_bytes"))) +
         labelled("quota", file_quota_text(file_system)) +
         labelled("writers", is_set(file_system, "smb_only") ? "SMB only" : "") +
         labelled("snapshots", std::to_string(list_of(file_system, "snapshots").size())) +
         render_file_holds(file_system) + "\n" + render_exports(file_system, style) + "\n" +
         render_mount_commands(session, file_system, style);
}

std::string render_file_systems(const json& answer, const Style& style) {
  Table table({"FILE SYSTEM", right("SIZE"), right("FILES"), "QUOTA", "POOL", "CREATED"});
  for (const json& one : list_of(answer, "file_systems")) {
    if (one.contains("available") && one["available"] == false) {
      table.add(
          {{text_of(one, "name"), Tone::strong}, {"unavailable", Tone::bad}, {""}, {""}, text_of(one, "pool"), {""}});
      continue;
    }
    const json& usage = part_of(one, "usage");
    table.add({{text_of(one, "name"), Tone::strong},
               format_size(number_of(usage, "bytes")),
               std::to_string(number_of(usage, "files")),
               file_quota_text(one),
               text_of(one, "pool"),
               created_of(one)});
  }
  return table.render_or("no file systems; create one with: cairn fs create NAME\n", style);
}

std::expected<json, Failure> parse_file_limits(const json& typed) {
  json body = json::object();
  for (const auto& [member, text] : typed.items()) {
    const auto& value = text.get_ref<const std::string&>();
    TRY(const auto limit,
        member == "bytes" ? option_value("--size", parse_size(value)) : option_value("--files", parse_count(value)));
    body[member] = limit;
  }
  return body;
}

Printed create_file_system(const Session& session, const FileSystemOptions& options) {
  TRY(auto body, parse_file_limits(options.limits));
  body["name"] = options.name;
  if (!options.pool.empty()) body["pool"] = options.pool;
  return show(session, session.client.post("/v1/file-systems", body), [&](const json& answer, const Style& style) {
    return fmt::format("created file system {}\n{}", text_of(answer, "name"),
                       render_mount_commands(session, answer, style));
  });
}

Printed remove_file_system(const Session& session, const FileSystemOptions& options) {
  if (options.flag && session.asks) {
    TRY(confirm(fmt::format("Delete file system {} with all its files and snapshots?", options.name)));
  } else if (options.flag && !session.agreed) {
    // One that doesn't respond serves no client.
    const json found = session.client.get(file_system_path(options.name)).value_or(json::object());
    if (const uint64_t clients = number_of(found, "sessions"); clients > 0) {
      return Failure{
          Exit::conflict, "busy",
          fmt::format("{} clients use file system {}; unmount it, or add --yes to confirm", clients, options.name)};
    }
  }
  return show(session, session.client.remove(file_system_path(options.name) + (options.flag ? "?force=true" : "")),
              saying("deleted file system {}", "deleted"));
}

Printed change_file_quota(const Session& session, const FileSystemOptions& options) {
  const auto body = options.flag ? json{{"bytes", 0}, {"files", 0}} : parse_file_limits(options.limits);
  if (!body) return body.error();
  if (body->empty()) {
    return wrong_usage("give --size, --files or --none; 'cairn fs show' shows the quota");
  }
  return show(session, session.client.post(file_system_path(options.name) + "/quota", *body),
              [](const json& answer, const Style&) {
                return fmt::format("quota of file system {}: {}\n", text_of(answer, "name"), file_quota_text(answer));
              });
}

Printed change_file_snapshot(const Session& session, const std::string& both, bool creates) {
  const size_t at = both.find('@');
  if (at == std::string::npos) return wrong_usage("name a snapshot as FILE_SYSTEM@SNAPSHOT");
  const std::string path = file_system_path(both.substr(0, at)) + "/snapshots";
  const std::string name = both.substr(at + 1);
  const auto answer = creates ? session.client.post(path, {{"name", name}})
                              : session.client.remove(path + "?name=" + percent_encode(name));
  if (!answer || session.json) return show(session, answer, &render_file_snapshots);
  // The node has accepted both names, so they are printable.
  return creates ? fmt::format("created snapshot {}; its files are in .snapshots/{}\n", both, name)
                 : fmt::format("deleted snapshot {}\n", both);
}

CLI::App* add_named_fs_command(CLI::App& parent, const char* verb, const char* help, FileSystemOptions& options) {
  auto* command = parent.add_subcommand(verb, help);
  command->add_option("name", options.name, "the file system's name")->required()->type_name("NAME");
  return command;
}

void add_file_limit_options(CLI::App& command, FileSystemOptions& options) {
  add_member_option(command, "--size", options.limits, "bytes", "quota of bytes, such as 500GiB")->type_name("SIZE");
  add_member_option(command, "--files", options.limits, "files", "quota of files and directories, such as 1M")
      ->type_name("N");
}

void add_export_commands(CLI::App& fs, Action& chosen, const FileSystemOptionsPtr& options) {
  const auto add = [&](const char* verb, const char* help) {
    auto* command = add_named_fs_command(fs, verb, help, *options);
    command->add_option("network", options->network, "such as 10.1.0.0/16, or one address")
        ->required()
        ->type_name("NETWORK");
    on_command(command, chosen, [options, verb](Session& s) {
      options->rule["network"] = trim_blanks(options->network);
      return show(
          s, s.client.post(file_system_path(options->name) + "/" + verb, options->rule),
          [](const json& answer, const Style& style) { return render_exports(answer, style) + loopback_note(answer); });
    });
    return command;
  };
  auto* allow = add("allow", "export a file system to the NFS clients of a network, or change that export");
  const auto add_pair = [&](const char* member, const char* on, const char* on_help, const char* off,
                            const char* off_help) {
    auto* first = allow->add_flag_callback(on, [options, member] { options->rule[member] = true; }, on_help);
    allow->add_flag_callback(off, [options, member] { options->rule[member] = false; }, off_help)->excludes(first);
  };
  add_pair("read_only", "--read-only,--ro", "refuse all changes", "--read-write,--rw", "allow changes (default)");
  add_pair("root_squash", "--root-squash", "treat a client's root as nobody (default)", "--no-root-squash",
           "trust a client's root");
  add_pair("privileged_ports", "--privileged-ports",
           "accept only ports below 1024, which only a client's root can use (default, except on loopback)",
           "--any-port", "let any user of a client connect, and act as any other user");
  add_pair("server_groups", "--server-groups", "look up a user's groups on the node, for users in more than 16",
           "--client-groups", "use the groups that a client sends (default)");
  allow->footer(
      "What is not given stays as it is. The smallest network that has a client decides. NFS trusts the user ids that\n"
      "clients send, so allow only networks whose machines you trust.\n\n"
      "Examples:\n  cairn fs allow projects 10.1.0.0/16\n  cairn fs allow projects 10.1.0.5 --no-root-squash");
  add("revoke", "end the export to a network; its mounted clients lose access at once");
}

void add_file_snapshot_commands(CLI::App& fs, Action& chosen, const FileSystemOptionsPtr& options) {
  auto* snapshot = add_noun(
      fs, "snapshot", "create, list and remove read-only snapshots",
      "A snapshot is in the hidden directory .snapshots at the top of the file system.\n\n"
      "Examples:\n  cairn fs snapshot create projects@monday\n  cp /mnt/projects/.snapshots/monday/plan.txt .");
  for (const bool creates : {true, false}) {
    auto* command = creates ? snapshot->add_subcommand("create", "snapshot a file system in use; no data is copied")
                            : snapshot->add_subcommand("remove", "remove a snapshot");
    command->add_option("snapshot", options->name, "both names, joined by '@'")->required()->type_name("NAME@SNAPSHOT");
    on_command(command, chosen,
               [options, creates](Session& s) { return change_file_snapshot(s, options->name, creates); });
  }
  on_command(
      add_named_fs_command(*snapshot, "list", "list a file system's snapshots", *options), chosen,
      [options](Session& s) { return show(s, s.client.get(file_system_path(options->name)), &render_file_snapshots); });
}

}  // namespace

std::string file_system_path(std::string_view name) { return "/v1/file-systems/" + percent_encode(name); }

void add_file_system_commands(CLI::App& app, Action& chosen, Locate locate) {
  auto* fs = add_noun(app, "fs", "manage file systems, their NFS exports and snapshots, and mount them",
                      "Examples:\n  cairn fs create projects --size 500GiB\n  cairn fs allow projects 10.1.0.0/16\n"
                      "  cairn fs mount projects /mnt/projects\n  cairn fs snapshot create projects@monday");
  const auto options = std::make_shared<FileSystemOptions>();
  const auto add = [&](const char* verb, const char* help, auto action) {
    auto* command = add_named_fs_command(*fs, verb, help, *options);
    on_command(command, chosen, [options, action](Session& s) { return action(s, *options); });
    return command;
  };
  add_get_command(*fs, chosen, "list", "list all file systems", "/v1/file-systems", &render_file_systems);
  auto* create = add("create", "create a file system and print how to mount it", &create_file_system);
  add_file_limit_options(*create, *options);
  create->add_option("--pool", options->pool, "store it in this pool (default)")->type_name("POOL");
  add("show", "show a file system's usage and exports, and how to mount it",
      [](const Session& s, const FileSystemOptions& its) {
        return show(s, s.client.get(file_system_path(its.name)), std::bind_front(&render_file_system, std::cref(s)));
      });
  add("remove", "remove an empty file system", &remove_file_system)
      ->add_flag("--force", options->flag, "also if it has files or snapshots, which are deleted");
  auto* quota = add("quota", "limit what a file system may store", &change_file_quota);
  add_file_limit_options(*quota, *options);
  quota->add_flag("--none", options->flag, "remove both limits")->excludes("--size", "--files");
  quota->footer("A limit that is not given stays as it is; 0 removes one. Snapshots don't count.");
  add_export_commands(*fs, chosen, options);
  add_file_snapshot_commands(*fs, chosen, options);
  add_file_salvage_command(*fs, chosen);
  add_mount_command(*fs, chosen, std::move(locate));
}

}  // namespace cairn::cli
