// token create, list, show, remove, whoami.
#include <fmt/format.h>

#include <memory>

#include "cli/noun.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

std::string expiry_of(const json& token) {
  if (number_of(token, "expires_unix_ns") == 0) return "never";
  return date_of(token, "expires_unix_ns") + (is_set(token, "expired") ? " (expired)" : "");
}

std::string render_named_token(const json& token, const Style& style) {
  std::string out = fmt::format("token    {}\nrole     {}\n",
                                style(Tone::strong, text_or(token, "name", "the admin token")), text_of(token, "role"));
  if (const std::string scope = text_of(token, "scope"); !scope.empty())
    out += fmt::format("scope    names that begin with {}\n", scope);
  if (token.contains("created_unix_ns"))
    out += fmt::format("created  {}, with {}\n", created_of(token), text_or(token, "created_by", "the admin token"));
  out += fmt::format("expires  {}\n", expiry_of(token));
  if (token.contains("token")) {
    out += fmt::format("\nToken (shown only once). Set it as CAIRN_TOKEN, or send it as a bearer token:\n{}\n",
                       text_of(token, "token"));
  }
  return out;
}

std::string render_tokens(const json& answer, const Style& style) {
  Table table({{"TOKEN"}, {"ROLE"}, {"SCOPE"}, {"CREATED"}, {"EXPIRES"}});
  for (const json& token : list_of(answer, "tokens")) {
    table.add({{text_of(token, "name"), Tone::strong},
               text_of(token, "role"),
               text_or(token, "scope", "-"),
               created_of(token),
               {expiry_of(token), is_set(token, "expired") ? Tone::warning : Tone::plain}});
  }
  return table.render_or("no named tokens; create one with: cairn token create NAME --role ROLE\n", style);
}

std::string render_removed_token(const json& answer, const Style& /*style*/) {
  std::string text = fmt::format("removed token {}\n", text_of(answer, "deleted"));
  for (const json& line : list_of(answer, "warnings")) text += line.get<std::string>() + "\n";
  return text;
}

}  // namespace

void add_token_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "token", "/v1/tokens", "the token's name",
                  "create, list and remove named tokens for the admin API",
                  "Roles:\n"
                  "  viewer         reads the state and the metrics\n"
                  "  provisioner    manages volumes, snapshots, targets and file systems\n"
                  "  operator       both of these, and drains, scrubs and quotas\n"
                  "  administrator  everything, including users, keys and tokens\n\n"
                  "Examples:\n"
                  "  cairn token create prometheus --role viewer --valid 365d\n"
                  "  cairn token create kubernetes --role provisioner --scope k8s-\n\n"
                  "For the token with which a node joins, see cairn cluster token.");

  const auto valid = std::make_shared<std::string>("90d");
  auto* create = noun.add_named("create", "create a token, and print it once", [noun, valid](Session& s) -> Printed {
    TRY(add_validity(noun.body(), *valid));
    return noun.create(&render_named_token)(s);
  });
  add_member_option(*create, "--role", noun.body(), "role", "viewer, provisioner, operator or administrator")
      ->required()
      ->type_name("ROLE");
  add_member_option(*create, "--scope", noun.body(), "scope", "limit a provisioner to names with this prefix")
      ->type_name("PREFIX");
  create->add_option("--valid", *valid, "how long the token is valid, at most 3650d (90d)")->type_name("TIME");

  noun.add("list", "list all named tokens, without their secrets", noun.list(&render_tokens));
  noun.add_named("show", "show a token, without its secret", noun.get(&render_named_token));
  noun.add_named("remove", "revoke a token on all nodes", noun.remove(&render_removed_token))->alias("revoke");
  noun.add("whoami", "show the name, role and expiry of the token in use",
           show_at("/v1/identity", &render_named_token));
}

}  // namespace cairn::cli
