// kms server show, set, test, rewrap, remove.
#include <fmt/format.h>

#include <memory>

#include "base/utf8.h"
#include "cli/encryption/commands.h"
#include "cli/input.h"
#include "cli/noun.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxKeyServerCaBytes = 16'384;

std::string render_key_server(const json& answer, const Style& style) {
  const std::string state = text_of(answer, "state");
  std::string out = "key server   none\n";
  if (state != "none") {
    out = fmt::format("key server   {}\ntransit key  {}/{}\nlogin        {}\n", text_of(answer, "url"),
                      text_of(answer, "transit_mount"), text_of(answer, "transit_key"), text_of(answer, "login"));
  }
  out += fmt::format("master keys  {}, of which {} are stored unencrypted\n", number_of(answer, "keys"),
                     number_of(answer, "unencrypted_keys"));
  if (state == "unfinished") out += style.line(Tone::warning, "a change is unfinished: cairn kms server rewrap");
  if (state == "removing")
    out +=
        style.line(Tone::warning, "the removal is unfinished: run it again, or undo it with cairn kms server rewrap");
  if (const uint64_t count = number_of(answer, "unreadable_keys"); count > 0) {
    out += style.line(
        Tone::bad, fmt::format("{} keys have versions that are unreadable until their key server is set again", count));
  }
  if (answer.contains("token_warning"))
    out += style.line(Tone::warning, text_of(answer, "token_warning") + "; set an AppRole or a periodic orphan token");
  return out;
}

Printed set_key_server(const Session& session, json body) {
  if (body.contains("ca_pem")) {
    TRY(const auto pem, read_text(body["ca_pem"].get<std::string>(), kMaxKeyServerCaBytes));
    body["ca_pem"] = pem;
  }
  const Result<std::string> secret = system::read_secret_key();
  if (!secret || !is_utf8(*secret)) return wrong_usage("give the AppRole's secret id, or a token, on standard input");
  body["secret"] = *secret;
  return show(session, session.client.post("/v1/kms/server", body), &render_key_server);
}

Printed test_key_server(const Session& session) {
  return show(session, session.client.post("/v1/kms/server/test", json::object()),
              [](const json& answer, const Style& style) {
                const std::string verdict =
                    number_of(answer, "unreadable_keys") > 0
                        ? style(Tone::warning, "the server works, but the unreadable versions were not tested")
                        : style(Tone::good, "all steps succeeded");
                return render_key_server(answer, style) + verdict + "\n";
              });
}

}  // namespace

void add_key_server_commands(CLI::App& kms, Action& chosen) {
  auto* server =
      add_noun(kms, "server", "let Vault or OpenBao protect the master keys",
               "Example:\n  cairn kms server set https://vault:8200 --transit-key cairn --role-id ID <secret-id");
  add_get_command(*server, chosen, "show", "show the key server, and how many keys it protects", "/v1/kms/server",
                  &render_key_server);
  on_command(
      server->add_subcommand("test", "connect, log in, encrypt, and decrypt every key; names the step that fails"),
      chosen, &test_key_server);

  const auto body = std::make_shared<json>(json::object());
  auto* set = server->add_subcommand(
      "set", "wrap all keys with this server; reads the AppRole's secret id, or a token, from standard input");
  add_member_option(*set, "url", *body, "url", "https://HOST[:PORT]")->required()->type_name("URL");
  add_member_option(*set, "--transit-key", *body, "transit_key", "the key of the transit engine")->required();
  add_member_option(*set, "--transit-mount", *body, "transit_mount", "the path of the transit engine (transit)");
  add_member_option(*set, "--role-id", *body, "role_id", "log in with this AppRole instead of a token");
  add_member_option(*set, "--approle-mount", *body, "approle_mount", "the path of the AppRole method (approle)");
  add_member_option(*set, "--namespace", *body, "namespace", "the namespace of both");
  add_member_option(*set, "--server-ca", *body, "ca_pem", "trust these PEM certificates instead of the system's")
      ->type_name("FILE");
  on_command(set, chosen, [body](Session& s) { return set_key_server(s, *body); });

  const auto add_change = [&](const char* verb, const char* help) {
    return on_command(server->add_subcommand(verb, help), chosen, [body, verb](Session& s) {
      return show(s, s.client.post(fmt::format("/v1/kms/server/{}", verb), *body), &render_key_server);
    });
  };
  auto* rewrap = add_change("rewrap", "wrap all keys with the newest version of the transit key");
  auto* removal = add_change("remove", "decrypt all keys, store them in the cluster, and forget the server");
  add_member_flag(*removal, "--store-keys-unencrypted", *body, "store_keys_unencrypted",
                  "confirm that whoever has a disk may then read the keys");
  for (CLI::App* command : {set, rewrap, removal}) {
    add_member_flag(*command, "--allow-unreadable", *body, "allow_unreadable",
                    "for a lost server: keep the versions that can't be decrypted as they are, and add new ones");
  }
}

}  // namespace cairn::cli
