// domain join, show, test, leave.
#include <fmt/format.h>

#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

std::string render_domain(const json& domain, const Style& style) {
  if (!is_set(domain, "joined")) return "SMB is in no domain; see: cairn domain join --help\n";
  const json& samba = part_of(domain, "smb");
  const std::string problem = text_of(samba, "problem");
  return labelled("domain", style(Tone::strong, text_of(domain, "domain"))) +
         labelled("workgroup", text_of(domain, "workgroup")) + labelled("directory", text_of(domain, "directory")) +
         labelled("server", fmt::format("{}.{} (for Kerberos, DNS must have this name)", text_of(domain, "name"),
                                        text_of(domain, "domain"))) +
         labelled("ids", fmt::format("{}-{}", number_of(domain, "first_id"), number_of(domain, "last_id"))) +
         labelled("joined", date_of(domain, "joined_unix_ns")) +
         labelled("password", "set " + date_of(domain, "password_changed_unix_ns")) +
         labelled("smb", text_of(samba, "state") + (problem.empty() ? "" : ": " + problem));
}

void add_domain_join_command(const Noun& noun) {
  json& body = noun.body();
  auto* join = noun.add("join", "join, or replace the computer account's password; restarts Samba",
                        [noun](Session& s) -> Printed {
                          TRY(noun.body()["password"], read_password("Password: ", false));
                          return show(s, s.client.post("/v1/domain/join", noun.body()), &render_domain);
                        });
  add_member_option(*join, "directory", body, "directory", "from cairn ldap create --active-directory")
      ->required()
      ->type_name("DIRECTORY");
  add_member_option(*join, "--user", body, "user", "who may create computers; standard input has the password")
      ->required()
      ->type_name("USER");
  add_member_option(*join, "--name", body, "name", "of the cluster's computer account (default: cairn)")
      ->type_name("NAME");
  add_member_option(*join, "--ou", body, "ou", "where the account is created (default: CN=Computers)")->type_name("DN");
  add_member_number<uint32_t>(*join, "--first-id", body, "first_id",
                              "a uid is this plus the user's RID (default: as before, or an unused range from 1000000)")
      ->type_name("ID");
  add_member_flag(*join, "--reuse-ids", body, "reuse_ids",
                  "let --first-id overlap an earlier domain, whose files its users inherit");
  add_member_flag(*join, "--replace", body, "replace", "take over an existing computer account");
}

}  // namespace

void add_domain_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "domain", "/v1/domain", "", "serve SMB as a member of an Active Directory domain",
                  "Example:\n  cairn domain join corp --user Administrator --name files");
  add_domain_join_command(noun);
  noun.add("show", "show the membership", noun.list(&render_domain));
  noun.add("test", "test the membership from this node, and name the step that fails",
           [](Session& s) { return show(s, s.client.post("/v1/domain/test", json::object()), &render_domain); });
  noun.add("leave", "serve local users only; restarts Samba", [](Session& s) {
    return show(s, s.client.remove("/v1/domain"),
                saying("left the domain; delete the computer account {} there", "deleted"));
  });
}

}  // namespace cairn::cli
