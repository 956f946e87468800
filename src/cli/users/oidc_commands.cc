// oidc list, create, show, update, test, disable, enable, remove, trust, untrust.
#include <fmt/format.h>

#include <memory>
#include <string>

#include "base/units.h"
#include "cli/input.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxOidcFileBytes = 24576;

struct OidcArguments {
  Noun noun;
  json& body = noun.body();
  std::string user{};
  json files = json::object();  // paths, by the member that gets their content

  AdminClient::Answer post(const Session& session, const std::string& to);
};

AdminClient::Answer OidcArguments::post(const Session& session, const std::string& to) {
  for (const auto& file : files.items()) {
    body[file.key()] = "";
    const auto from = file.value().get<std::string>();
    if (from.empty()) continue;
    TRY(const auto text, read_text(from, kMaxOidcFileBytes));
    body[file.key()] = text.substr(0, text.find_last_not_of("\r\n") + 1);
  }
  if (body.contains("suspend_after_seconds")) {
    const std::string typed = text_of(body, "suspend_after_seconds");
    TRY(const auto time, option_value("--suspend-after", parse_duration(typed == "never" ? "0s" : typed)));
    if (typed != "never" && (time.ms() < 1000 || typed.find_first_not_of("0123456789. ") == std::string::npos))
      return wrong_usage("--suspend-after: give a time such as 14d, or never");
    body["suspend_after_seconds"] = time.ms() / 1000;
  }
  return session.client.post(to, body);
}

std::string oidc_state(const json& provider) { return is_set(provider, "disabled") ? "disabled" : "enabled"; }

std::string render_oidc_providers(const json& answer, const Style& style) {
  Table table({{"PROVIDER"}, {"STATE"}, {"CLIENT"}, {"ISSUER"}});
  for (const json& one : list_of(answer, "providers"))
    table.add(
        {{text_of(one, "name"), Tone::strong}, oidc_state(one), text_of(one, "client_id"), text_of(one, "issuer")});
  return table.render_or("no providers; add one with: cairn oidc create NAME --issuer URL\n", style);
}

std::string oidc_login_lines(const json& provider) {
  if (text_of(provider, "client_id").empty()) return labelled("logins", "none; its tokens serve only for roles");
  const Duration suspend = seconds(static_cast<int64_t>(number_of(provider, "suspend_after_seconds")));
  return labelled("logins", is_set(provider, "allow_anyone") ? "anyone" : "members of linked groups") +
         labelled("client",
                  text_of(provider, "client_id") + (is_set(provider, "has_client_secret") ? ", with a secret" : "")) +
         labelled("scopes", text_of(provider, "scopes")) + labelled("name claim", text_of(provider, "name_claim")) +
         labelled("groups claim", text_of(provider, "groups_claim")) +
         labelled("suspends", suspend.ns == 0 ? "never" : format_duration(suspend) + " after the last login");
}

std::string render_oidc_provider(const json& provider, const Style& style) {
  std::string out = labelled("provider", style(Tone::strong, text_of(provider, "name"))) +
                    labelled("state", oidc_state(provider)) + labelled("issuer", text_of(provider, "issuer")) +
                    labelled("keys", is_set(provider, "has_keys") ? "from a file" : text_of(provider, "keys_url")) +
                    labelled("authority", is_set(provider, "has_ca_pem") ? "from a file" : "") +
                    labelled("proxy", is_set(provider, "has_proxy") ? "yes" : "") + oidc_login_lines(provider) +
                    warning_lines(provider, style);
  if (!provider.contains("users"))
    return out + fmt::format("check it with: cairn oidc test {}\n", text_of(provider, "name"));
  for (const char* list : {"groups", "roles", "users"}) out += labelled(list, joined_texts(list_of(provider, list)));
  return out;
}

std::string render_oidc_steps(const json& answer, const Style& style) {
  Table table({{"STEP"}, {"RESULT"}, {"DETAIL"}});
  for (const json& step : list_of(answer, "steps")) {
    const bool ok = is_set(step, "ok");
    table.add({text_of(step, "step"), {ok ? "ok" : "failed", ok ? Tone::good : Tone::bad}, text_of(step, "detail")});
  }
  return table.render(style);
}

void add_oidc_settings(CLI::App& command, OidcArguments& given) {
  const auto text = [&](const char* option, const char* member, const char* type, const char* help) {
    add_member_option(command, option, given.body, member, help)->type_name(type);
  };
  const auto file = [&](const char* option, const char* member, const char* help) {
    add_member_option(command, option, given.files, member, help)->type_name("FILE");
  };
  text("--issuer", "issuer", "URL", "exactly as its tokens have it in 'iss'");
  text("--client-id", "client_id", "ID", "of Cairn at the provider; without one, nobody logs in");
  file("--client-secret-file", "client_secret", "the client's secret; - reads standard input");
  text("--scopes", "scopes", "TEXT", "what a login asks for; default: 'openid profile email'");
  text("--name-claim", "name_claim", "CLAIM", "names a new user; default: preferred_username");
  text("--groups-claim", "groups_claim", "CLAIM", "lists a person's groups; default: groups");
  text("--suspend-after", "suspend_after_seconds", "TIME",
       "a person's keys stop this long after the last login, or never; default: 14d");
  auto* anyone = add_member_flag(command, "--allow-anyone", given.body, "allow_anyone",
                                 "also let in people who are in no linked group");
  add_member_flag(command, "--no-allow-anyone", given.body, "allow_anyone",
                  "let in only members of linked groups (the default), and suspend the other users", false)
      ->excludes(anyone);
  text("--keys-url", "keys_url", "URL", "fetch the signing keys from here");
  file("--keys-file", "keys", "the signing keys as a JWK set, for an issuer that the nodes can't reach");
  file("--issuer-ca-file", "ca_pem", "trust only these authorities for its certificate");
  text("--proxy", "proxy", "URL", "reach it through this HTTP proxy");
}

void add_trust_options(CLI::App& command, OidcArguments& given) {
  command.add_option("--user", given.user, "the role, usually a service account")->required()->type_name("NAME");
  add_member_option(command, "--audience", given.body, "audience", "that a token must have in 'aud'")
      ->required()
      ->type_name("TEXT");
  add_member_option(command, "--subject", given.body, "subject", "that it must have in 'sub'; * and ? are wildcards")
      ->required()
      ->type_name("PATTERN");
}

}  // namespace

void add_oidc_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "oidc", "/v1/oidc-providers", "the provider's name",
      "manage OpenID Connect providers, for single sign-on and Kubernetes' tokens",
      "Examples:\n  cairn oidc create corp --issuer https://id.example.com --client-id cairn --client-secret-file "
      "secret\n"
      "  cairn group create ops --role operator --provider corp --outside-group storage-ops\n  cairn oidc test corp\n"
      "  cairn oidc trust k8s --user shop --audience cairn --subject system:serviceaccount:shop:web");
  noun.add("list", "list all providers", noun.list(&render_oidc_providers));

  const auto given = std::make_shared<OidcArguments>(noun);

  auto* create = noun.add_named("create", "add a provider", [given](Session& s) {
    given->body["name"] = given->noun.name();
    return show(s, given->post(s, "/v1/oidc-providers"), &render_oidc_provider);
  });
  add_oidc_settings(*create, *given);
  create->get_option("--issuer")->required();
  noun.add_named("show", "show a provider with its groups, roles and users", noun.get(&render_oidc_provider));
  auto* update = noun.add_named(
      "update", "change a provider's settings; an empty value removes one",
      [given](Session& s) { return show(s, given->post(s, given->noun.path() + "/update"), &render_oidc_provider); });
  add_oidc_settings(*update, *given);

  auto* test = noun.add_named("test", "try a provider's settings, and name the step that fails", [given](Session& s) {
    const AdminClient::Answer answer = given->post(s, given->noun.path() + "/test");
    if (answer && !is_set(*answer, "ok")) s.exit = Exit::error;
    return show(s, answer, &render_oidc_steps);
  });
  add_member_option(*test, "--jwt-file", given->files, "token", "also verify this token; - reads standard input")
      ->type_name("FILE");
  add_member_option(*test, "--redirect-uri", given->body, "redirect_uri",
                    "the console's URL, for a provider that checks it before the client")
      ->type_name("URL");

  const auto set_disabled = [given](bool disabled) -> Action {
    return [given, disabled](Session& s) {
      given->body["disabled"] = disabled;
      return show(s, given->post(s, given->noun.path() + "/update"), [](const json& answer, const Style&) {
        return fmt::format("provider {} is {}\n", text_of(answer, "name"), oidc_state(answer));
      });
    };
  };
  noun.add_named("disable", "end a provider's sessions, and lock its users out", set_disabled(true));
  noun.add_named("enable", "accept a provider's users and tokens again", set_disabled(false));
  noun.add_named("remove", "remove a provider; its users and groups stay, locked out for good",
                 noun.remove(render_deleted("provider")));

  const auto change_trust = [given](const char* route) -> Action {
    return [given, route](Session& s) {
      given->body["provider"] = given->noun.name();
      return show(s, given->post(s, "/v1/users/" + percent_encode(given->user) + route),
                  [](const json& role, const Style&) {
                    return labelled("role", text_of(role, "role_arn")) +
                           (list_of(role, "trusts").empty() ? labelled("trusts", "nothing") : trust_lines(role));
                  });
    };
  };
  add_trust_options(*noun.add_named("trust", "let the bearers of certain tokens act as a user", change_trust("/trust")),
                    *given);
  add_trust_options(
      *noun.add_named("untrust", "remove a trust, and end its temporary credentials", change_trust("/untrust")),
      *given);
}

}  // namespace cairn::cli
