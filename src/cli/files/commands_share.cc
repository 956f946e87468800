// share list, create, show, remove, allow, revoke; user password.
#include <fmt/format.h>

#include <functional>
#include <memory>
#include <vector>

#include "cli/commands.h"
#include "cli/initiators.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/options.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

// What the parser writes after the command has been added.
struct PasswordOptions {
  std::string name;
  json body = json::object();
  bool removes = false;
};

std::string smb_state_note(const json& answer, const Style& style) {
  const json& smb = part_of(answer, "smb");
  const std::string state = text_of(smb, "state");
  if (state == "failed") return style.line(Tone::bad, "SMB has failed on this node: " + text_of(smb, "problem"));
  if (state == "starting") return "Samba is still starting on this node; 'cairn status' shows when it serves.\n";
  return state == "off" ? "This node serves no SMB, because smb.server is off.\n" : "";
}

std::string render_share_users(const json& share, const Style& style) {
  Table groups({{"GROUP", Table::Align::left}, {"ACCESS", Table::Align::left}});
  for (const json& group : list_of(share, "groups"))
    groups.add({{text_of(group, "group"), Tone::strong}, text_of(group, "access")});
  const bool has_groups = !list_of(share, "groups").empty();
  if (list_of(share, "users").empty() && has_groups) return groups.render(style);
  if (list_of(share, "users").empty())
    return fmt::format("nobody has access; add a user with: cairn share allow {} USER\n", text_of(share, "name"));
  Table table({"USER", "ACCESS", right("UID"), "PASSWORD"});
  for (const json& user : list_of(share, "users")) {
    const std::string name = text_of(user, "user");
    table.add({{name, Tone::strong},
               text_of(user, "access"),
               std::to_string(number_of(user, "uid")),
               is_set(user, "in_domain")      ? Table::Cell("in the domain")
               : is_set(user, "has_password") ? Table::Cell("set")
                                              : Table::Cell("none; run: cairn user password " + name, Tone::warning)});
  }
  return table.render(style) + (has_groups ? "\n" + groups.render(style) : "");
}

std::string render_changed_share(const json& share, const Style& style) {
  return render_share_users(share, style) + warning_lines(share, style);
}

std::string render_share_clients(const Session& session, const json& share, const Style& style) {
  const std::string address = text_of(part_of(share, "smb"), "address");
  if (address.empty()) return smb_state_note(share, style);
  const auto [host, port] = reachable_address(address, session.client.endpoint());
  const std::string path = fmt::format("//{}/{}", host, text_of(share, "name"));
  const json& users = list_of(share, "users");
  const std::string user = users.empty() ? "USER" : text_of(users.front(), "user");
  return fmt::format("Connect with:\n  {}\n  {}\n{}{}",
                     style(Tone::strong, fmt::format("smbclient {} -p {} -U {}", path, port, user)),
                     style(Tone::strong, fmt::format("mount -t cifs -o port={},user={}{} {} DIR", port, user,
                                                     is_set(share, "encrypt") ? ",seal" : "", path)),
                     note_of_loopback("SMB", address, "listen.smb"), smb_state_note(share, style));
}

std::string render_share(const Session& session, const json& share, const Style& style) {
  return labelled("share", style(Tone::strong, text_of(share, "name"))) +
         labelled("file system", text_of(share, "file_system")) + labelled("created", created_of(share)) +
         labelled("profile", text_of(share, "profile")) + labelled("ACLs", text_of(share, "acls")) +
         labelled("encryption", is_set(share, "encrypt") ? "required" : "optional") + "\n" +
         render_share_users(share, style) + "\n" + render_share_clients(session, share, style);
}

std::string render_new_share(const Session& session, const json& share, const Style& style) {
  return fmt::format("created share {}\n\n{}\n{}", text_of(share, "name"), render_share_users(share, style),
                     render_share_clients(session, share, style));
}

std::string render_shares(const json& answer, const Style& style) {
  if (list_of(answer, "shares").empty())
    return "no shares; create one with: cairn share create NAME --fs FS --user USER\n";
  Table table({"SHARE", "FILE SYSTEM", "PROFILE", "ENCRYPTION", right("USERS"), "CREATED"});
  for (const json& share : list_of(answer, "shares")) {
    table.add({{text_of(share, "name"), Tone::strong},
               text_of(share, "file_system"),
               text_of(share, "profile"),
               std::string(is_set(share, "encrypt") ? "required" : "optional"),
               std::to_string(list_of(share, "users").size()),
               created_of(share)});
  }
  return table.render(style) + smb_state_note(answer, style);
}

Printed change_password(const Session& session, const PasswordOptions& options) {
  const std::string user_path = "/v1/users/" + percent_encode(options.name);
  if (options.removes) {
    return show(session, session.client.remove(user_path + "/password"),
                saying("removed the password of user {}", "user"));
  }
  // Nobody should type a password for a user that doesn't exist.
  if (system::is_terminal(stdin)) {
    TRY(session.client.get(user_path));
  }
  TRY(const auto password, read_password("Password: ", true));
  json body = options.body;
  body["password"] = password;
  return show(session, session.client.post(user_path + "/password", body), [](const json& answer, const Style&) {
    return fmt::format(
        "set the password of user {}, whose uid is {}\n{}", text_of(answer, "user"), number_of(answer, "uid"),
        is_set(answer, "has_password") ? "" : "It is only for logins; --smb makes it work for SMB too.\n");
  });
}

void add_password_command(CLI::App& user, Action& chosen) {
  const auto options = std::make_shared<PasswordOptions>();
  auto* password =
      user.add_subcommand("password", "set a user's password for SMB and the console, from standard input");
  password->add_option("name", options->name, "the user's name")->required()->type_name("NAME");
  auto* uid = add_member_number<uint32_t>(
      *password, "--uid", options->body, "uid",
      "the owner of the user's files, as NFS and FUSE show it; default: a new number; existing files keep their owner");
  auto* for_smb = password->add_flag_function(
      "--smb,!--no-smb", [options](int64_t count) { options->body["smb"] = count > 0; },
      "whether it also works for SMB, which stores a weak hash; default: as before, and at first it does");
  password->add_flag("--remove", options->removes, "remove the password, so that the user can't use SMB or log in")
      ->excludes(uid)
      ->excludes(for_smb);
  password->footer("Examples:\n  cairn user password alice\n  cairn user password alice --uid 1000 < password.txt");
  on_command(password, chosen, [options](Session& s) { return change_password(s, *options); });
}

}  // namespace

void add_share_commands(CLI::App& app, Action& chosen) {
  add_password_command(*app.get_subcommand("user"), chosen);
  const Noun noun(app, chosen, "share", "/v1/shares", "the share's name", "manage SMB shares and their users",
                  "Examples:\n  cairn user password alice\n  cairn share create projects --fs projects --user alice\n"
                  "  cairn share allow projects bob --read-only");
  json& body = noun.body();
  noun.add("list", "list all shares", noun.list(&render_shares));

  const auto users = std::make_shared<std::vector<std::string>>();
  auto* create = noun.add_named("create", "serve a file system by SMB", [noun, users](Session& s) {
    noun.body()["users"] = *users;
    return noun.create(std::bind_front(&render_new_share, std::cref(s)))(s);
  });
  add_member_option(*create, "--fs", body, "file_system", "the file system")->required()->type_name("FS");
  create->add_option("--user", *users, "a user who may read and write; can be repeated")
      ->allow_extra_args(false)
      ->delimiter(',')
      ->type_name("USER");
  add_member_option(*create, "--profile", body, "profile",
                    "shared (default): NFS and FUSE may write too; smb-only: they may not, and clients cache")
      ->type_name("PROFILE");
  add_member_option(*create, "--acls", body, "acls",
                    "posix: one ACL binds SMB, NFS and FUSE; windows: exact Windows ACLs, which bind only SMB; "
                    "default: posix, unless the share is smb-only or the file system has Windows ACLs")
      ->type_name("KIND");
  add_member_flag(*create, "--encrypt", body, "encrypt", "refuse clients that don't encrypt");

  noun.add_named("show", "show a share's users, and how to connect",
                 [noun](Session& s) { return noun.get(std::bind_front(&render_share, std::cref(s)))(s); });
  noun.add_named("remove", "remove a share and disconnect its clients; the files stay",
                 noun.remove(saying("deleted share {}", "deleted")));

  const auto add_for_user = [&](const char* verb, const char* help) {
    auto* command = noun.add_named(verb, help, [noun, verb](Session& s) -> Printed {
      if (!noun.body().contains("user") && !noun.body().contains("group"))
        return wrong_usage("give a user, or --group GROUP");
      return show(s, s.client.post(noun.path() + "/" + verb, noun.body()), &render_changed_share);
    });
    auto* user = add_member_option(*command, "user", body, "user", "the user's name")->type_name("USER");
    add_member_option(*command, "--group", body, "group", "a group's members instead")
        ->type_name("GROUP")
        ->excludes(user);
    return command;
  };
  auto* allow = add_for_user("allow", "let a user read and write, or change its access");
  auto* read_only = allow->add_flag_callback(
      "--read-only,--ro", [&body] { body["access"] = "read-only"; }, "refuse the user's changes");
  allow->add_flag_callback(
           "--admin", [&body] { body["access"] = "admin"; }, "the user acts as root, whatever ACLs say")
      ->excludes(read_only);
  add_for_user("revoke", "take a user's access away, and disconnect it");
}

}  // namespace cairn::cli
