// domain join, show, test, leave.
#include <fmt/format.h>

#include <memory>

#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

std::string render_domain(const json& domain, const Style& style) {
  if (!is_set(domain, "joined")) return "SMB is in no domain; see: cairn domain join --help\n";
  const json& samba = part_of(domain, "smb");
  const std::string problem = text_of(samba, "problem");
  return labelled("domain", style(Tone::strong, text_of(domain, "domain"))) +
         labelled("workgroup", text_of(domain, "workgroup")) + labelled("directory", text_of(domain, "directory")) +
         labelled("server", fmt::format("{}.{} (for Kerberos, DNS must have this name)", text_of(domain, "name"),
                                        text_of(domain, "domain"))) +
         labelled("ids", fmt::format("{}-{}", number_of(domain, "first_id"), number_of(domain, "last_id"))) +
         labelled("joined", local_time(static_cast<int64_t>(number_of(domain, "joined_unix_ns")))) +
         labelled("password",
                  "set " + local_time(static_cast<int64_t>(number_of(domain, "password_changed_unix_ns")))) +
         labelled("smb", text_of(samba, "state") + (problem.empty() ? "" : ": " + problem));
}

void add_domain_join_command(CLI::App& domain, Action& chosen) {
  const auto body = std::make_shared<json>(json::object());
  auto* join = domain.add_subcommand("join", "join, or replace the computer account's password; restarts Samba");
  add_member_option(*join, "directory", *body, "directory", "from cairn ldap create --active-directory")
      ->required()
      ->type_name("DIRECTORY");
  add_member_option(*join, "--user", *body, "user", "who may create computers; standard input has the password")
      ->required()
      ->type_name("USER");
  add_member_option(*join, "--name", *body, "name", "of the cluster's computer account (default: cairn)")
      ->type_name("NAME");
  add_member_option(*join, "--ou", *body, "ou", "where the account is created (default: CN=Computers)")
      ->type_name("DN");
  join->add_option_function<uint32_t>(
          "--first-id", [body](const uint32_t& id) { (*body)["first_id"] = id; },
          "a uid is this plus the user's RID (default: as before, or an unused range from 1000000)")
      ->type_name("ID");
  join->add_flag_callback(
      "--reuse-ids", [body] { (*body)["reuse_ids"] = true; },
      "let --first-id overlap an earlier domain, whose files its users inherit");
  join->add_flag_callback("--replace", [body] { (*body)["replace"] = true; }, "take over an existing computer account");
  join->callback([&chosen, body] {
    chosen = [body](Session& s) -> std::expected<std::string, Failure> {
      const auto password = read_password("Password: ", false);
      if (!password) return std::unexpected(password.error());
      (*body)["password"] = *password;
      return show(s, s.client.post("/v1/domain/join", *body), &render_domain);
    };
  });
}

}  // namespace

void add_domain_commands(CLI::App& app, Action& chosen) {
  auto* domain = app.add_subcommand("domain", "serve SMB as a member of an Active Directory domain");
  domain->require_subcommand(1);
  domain->footer("Example:\n  cairn domain join corp --user Administrator --name files");
  add_domain_join_command(*domain, chosen);
  domain->add_subcommand("show", "show the membership")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/domain"), &render_domain); };
  });
  domain->add_subcommand("test", "test the membership from this node, and name the step that fails")
      ->callback([&chosen] {
        chosen = [](Session& s) { return show(s, s.client.post("/v1/domain/test", json::object()), &render_domain); };
      });
  domain->add_subcommand("leave", "serve local users only; restarts Samba")->callback([&chosen] {
    chosen = [](Session& s) {
      return show(s, s.client.remove("/v1/domain"), [](const json& answer, const Style&) {
        return fmt::format("left the domain; delete the computer account {} there\n", text_of(answer, "deleted"));
      });
    };
  });
}

}  // namespace cairn::cli
