// share list, create, show, remove, allow, revoke; user password.
#include <fmt/format.h>

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "cli/commands.h"
#include "cli/initiators.h"
#include "cli/objects/object_settings.h"
#include "cli/users/options.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

// What the parser writes after the commands have been added.
struct ShareOptions {
  std::string name;
  std::vector<std::string> users;
  json body = json::object();
  std::optional<uint32_t> uid;
  bool removes = false;
};

std::string share_path(std::string_view name) { return "/v1/shares/" + percent_encode(name); }

std::string smb_state_note(const json& answer, const Style& style) {
  const json& smb = part_of(answer, "smb");
  const std::string state = text_of(smb, "state");
  if (state == "failed") return style(Tone::bad, "SMB has failed on this node: " + text_of(smb, "problem")) + "\n";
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

std::expected<std::string, Failure> change_password(const Session& session, const ShareOptions& options) {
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
  if (options.uid) body["uid"] = *options.uid;
  return show(session, session.client.post(user_path + "/password", body), [](const json& answer, const Style&) {
    return fmt::format(
        "set the password of user {}, whose uid is {}\n{}", text_of(answer, "user"), number_of(answer, "uid"),
        is_set(answer, "has_password") ? "" : "It is only for logins; --smb makes it work for SMB too.\n");
  });
}

void add_password_command(CLI::App& user, Action& chosen) {
  const auto options = std::make_shared<ShareOptions>();
  auto* password =
      user.add_subcommand("password", "set a user's password for SMB and the console, from standard input");
  password->add_option("name", options->name, "the user's name")->required()->type_name("NAME");
  auto* uid = password
                  ->add_option_function<uint32_t>(
                      "--uid", [options](uint32_t value) { options->uid = value; },
                      "the owner of the user's files, as NFS and FUSE show it; default: a new number; existing files "
                      "keep their owner")
                  ->type_name("N");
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
  auto* share =
      add_noun(app, "share", "manage SMB shares and their users",
               "Examples:\n  cairn user password alice\n  cairn share create projects --fs projects --user alice\n"
               "  cairn share allow projects bob --read-only");
  const auto options = std::make_shared<ShareOptions>();
  const auto add = [&](const char* verb, const char* help, auto action) {
    auto* command = share->add_subcommand(verb, help);
    command->add_option("name", options->name, "the share's name")->required()->type_name("NAME");
    on_command(command, chosen, [options, action](Session& s) { return action(s, *options); });
    return command;
  };
  add_get_command(*share, chosen, "list", "list all shares", "/v1/shares", &render_shares);

  auto* create = add("create", "serve a file system by SMB", [](const Session& s, ShareOptions its) {
    its.body["name"] = its.name;
    its.body["users"] = its.users;
    return show(s, s.client.post("/v1/shares", its.body), std::bind_front(&render_new_share, std::cref(s)));
  });
  add_member_option(*create, "--fs", options->body, "file_system", "the file system")->required()->type_name("FS");
  create->add_option("--user", options->users, "a user who may read and write; can be repeated")
      ->allow_extra_args(false)
      ->delimiter(',')
      ->type_name("USER");
  add_member_option(*create, "--profile", options->body, "profile",
                    "shared (default): NFS and FUSE may write too; smb-only: they may not, and clients cache")
      ->type_name("PROFILE");
  add_member_option(*create, "--acls", options->body, "acls",
                    "posix: one ACL binds SMB, NFS and FUSE; windows: exact Windows ACLs, which bind only SMB; "
                    "default: posix, unless the share is smb-only or the file system has Windows ACLs")
      ->type_name("KIND");
  create->add_flag_callback(
      "--encrypt", [options] { options->body["encrypt"] = true; }, "refuse clients that don't encrypt");

  add("show", "show a share's users, and how to connect", [](const Session& s, const ShareOptions& its) {
    return show(s, s.client.get(share_path(its.name)), std::bind_front(&render_share, std::cref(s)));
  });
  add("remove", "remove a share and disconnect its clients; the files stay",
      [](const Session& s, const ShareOptions& its) {
        return show(s, s.client.remove(share_path(its.name)), saying("deleted share {}", "deleted"));
      });

  const auto add_for_user = [&](const char* verb, const char* help) {
    auto* command = add(verb, help, [verb](const Session& s, const ShareOptions& its) -> Printed {
      if (!its.body.contains("user") && !its.body.contains("group"))
        return wrong_usage("give a user, or --group GROUP");
      return show(s, s.client.post(share_path(its.name) + "/" + verb, its.body), &render_changed_share);
    });
    auto* user = add_member_option(*command, "user", options->body, "user", "the user's name")->type_name("USER");
    add_member_option(*command, "--group", options->body, "group", "a group's members instead")
        ->type_name("GROUP")
        ->excludes(user);
    return command;
  };
  auto* allow = add_for_user("allow", "let a user read and write, or change its access");
  auto* read_only = allow->add_flag_callback(
      "--read-only,--ro", [options] { options->body["access"] = "read-only"; }, "refuse the user's changes");
  allow
      ->add_flag_callback(
          "--admin", [options] { options->body["access"] = "admin"; }, "the user acts as root, whatever ACLs say")
      ->excludes(read_only);
  add_for_user("revoke", "take a user's access away, and disconnect it");
}

}  // namespace cairn::cli
