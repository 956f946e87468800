// webhook list, create, remove.
#include <fmt/format.h>

#include <memory>

#include "base/printable.h"
#include "base/typed_text.h"
#include "cli/commands.h"
#include "cli/input.h"
#include "cli/noun.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxTokenFileBytes = 8192;

struct WebhookOptions {
  std::string url;
  std::optional<std::string> token_file;
};

Printed create_webhook(const Session& session, const std::string& name, const WebhookOptions& options) {
  json body = {{"name", name}, {"url", trim_blanks(options.url)}};
  if (options.token_file) {
    TRY(const auto token, read_text(*options.token_file, kMaxTokenFileBytes));
    body["token"] = trim_blanks(token);
  }
  return show(session, session.client.post("/v1/webhooks", body), [](const json& answer, const Style& style) {
    return fmt::format("created webhook {}\nA bucket's notification configuration names it as {}\n",
                       text_of(answer, "name"), style(Tone::strong, text_of(answer, "arn")));
  });
}

}  // namespace

std::string render_webhooks(const json& answer, const Style& style) {
  Table table({{"WEBHOOK"}, {"ARN"}, {"TOKEN"}, {"URL"}});
  for (const json& webhook : list_of(answer, "webhooks")) {
    table.add({{text_of(webhook, "name"), Tone::strong},
               text_of(webhook, "arn"),
               std::string(is_set(webhook, "has_token") ? "yes" : "none"),
               text_of(webhook, "url")});
  }
  return table.render_or("no webhooks; create one with: cairn webhook create NAME URL\n", style);
}

void add_webhook_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "webhook", "/v1/webhooks", "the webhook's name",
                  "create, list and remove destinations for the events of buckets",
                  "Examples:\n  cairn webhook create thumbnails https://app.example.org/events --token-file token.txt\n"
                  "  cairn webhook remove thumbnails");

  noun.add("list", "list all webhooks, without their tokens", noun.list(&render_webhooks));

  const auto options = std::make_shared<WebhookOptions>();
  auto* create = noun.add_named("create", "create a webhook, to which any bucket's owner can send events",
                                [noun, options](Session& s) { return create_webhook(s, noun.name(), *options); });
  create->add_option("url", options->url, "where the nodes post events")->required()->type_name("URL");
  add_text_option(*create, "--token-file", options->token_file, "holds a bearer token to send; - reads standard input")
      ->type_name("FILE");

  noun.add_named("remove", "remove a webhook; events that it has not received are dropped",
                 [noun](Session& s) -> Printed {
                   const std::string name = printable(noun.name());
                   TRY(confirm_if_asking(
                       s, fmt::format("Events that webhook {} has not received yet are dropped. Remove it?", name)));
                   return noun.remove(render_deleted("webhook"))(s);
                 });
}

}  // namespace cairn::cli
