// token create, list, show, remove, whoami.
#include <fmt/format.h>

#include <memory>

#include "base/units.h"
#include "cli/users/tokens.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

struct TokenOptions {
  std::string name;
  std::string valid = "90d";
  json body = json::object();
};

std::string expiry_of(const json& token) {
  const uint64_t expires = number_of(token, "expires_unix_ns");
  if (expires == 0) return "never";
  return local_time(static_cast<int64_t>(expires)) + (is_set(token, "expired") ? " (expired)" : "");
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
  if (list_of(answer, "tokens").empty())
    return "no named tokens; create one with: cairn token create NAME --role ROLE\n";
  Table table({{"TOKEN"}, {"ROLE"}, {"SCOPE"}, {"CREATED"}, {"EXPIRES"}});
  for (const json& token : list_of(answer, "tokens")) {
    table.add({{text_of(token, "name"), Tone::strong},
               text_of(token, "role"),
               text_or(token, "scope", "-"),
               created_of(token),
               {expiry_of(token), is_set(token, "expired") ? Tone::warning : Tone::plain}});
  }
  return table.render(style);
}

std::expected<std::string, Failure> create_named_token(const Session& session, const TokenOptions& options) {
  // Elsewhere a bare number means seconds, which nobody means here.
  const bool lacks_unit = options.valid.find_first_not_of("0123456789. ") == std::string::npos;
  const auto valid = option_value(
      "--valid", lacks_unit ? Result<Duration>(Error(Errc::invalid_argument, "add a unit, as in 12h or 90d"))
                            : parse_duration(options.valid));
  if (!valid) return std::unexpected(valid.error());
  json body = options.body;
  body["name"] = options.name;
  body["valid_seconds"] = valid->ms() / 1000;
  return show(session, session.client.post("/v1/tokens", body), &render_named_token);
}

}  // namespace

void add_token_commands(CLI::App& app, Action& chosen) {
  auto* token = app.add_subcommand("token", "create, list and remove named tokens for the admin API");
  token->require_subcommand(1);
  token->footer(
      "Roles:\n"
      "  viewer         reads the state and the metrics\n"
      "  provisioner    manages volumes, snapshots, targets and file systems\n"
      "  operator       both of these, and drains, scrubs and quotas\n"
      "  administrator  everything, including users, keys and tokens\n\n"
      "Examples:\n"
      "  cairn token create prometheus --role viewer --valid 365d\n"
      "  cairn token create kubernetes --role provisioner --scope k8s-\n\n"
      "For the token with which a node joins, see cairn cluster token.");

  const auto options = std::make_shared<TokenOptions>();
  const auto add_named = [&](const char* command, const char* help) {
    auto* sub = token->add_subcommand(command, help);
    sub->add_option("name", options->name, "the token's name")->required()->type_name("NAME");
    return sub;
  };
  const auto path = [options] { return "/v1/tokens/" + percent_encode(options->name); };

  auto* create = add_named("create", "create a token, and print it once");
  add_member_option(*create, "--role", options->body, "role", "viewer, provisioner, operator or administrator")
      ->required()
      ->type_name("ROLE");
  add_member_option(*create, "--scope", options->body, "scope", "limit a provisioner to names with this prefix")
      ->type_name("PREFIX");
  create->add_option("--valid", options->valid, "how long the token is valid, at most 3650d (90d)")->type_name("TIME");
  create->callback([&chosen, options] { chosen = [options](Session& s) { return create_named_token(s, *options); }; });

  token->add_subcommand("list", "list all named tokens, without their secrets")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/tokens"), &render_tokens); };
  });

  add_named("show", "show a token, without its secret")->callback([&chosen, path] {
    chosen = [path](Session& s) { return show(s, s.client.get(path()), &render_named_token); };
  });

  add_named("remove", "revoke a token on all nodes")->alias("revoke")->callback([&chosen, path] {
    chosen = [path](Session& s) {
      return show(s, s.client.remove(path()), [](const json& answer, const Style&) {
        std::string text = fmt::format("removed token {}\n", text_of(answer, "deleted"));
        for (const json& line : list_of(answer, "warnings")) text += line.get<std::string>() + "\n";
        return text;
      });
    };
  });

  token->add_subcommand("whoami", "show the name, role and expiry of the token in use")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/identity"), &render_named_token); };
  });
}

}  // namespace cairn::cli
