// webhook list, create, remove.
#include <fmt/format.h>

#include <memory>

#include "base/printable.h"
#include "base/typed_text.h"
#include "cli/commands.h"
#include "cli/input.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

constexpr size_t kMaxTokenFileBytes = 8192;

struct WebhookOptions {
  std::string name;
  std::string url;
  std::string token_file;
  bool has_token = false;
};

std::expected<std::string, Failure> create_webhook(const Session& session, const WebhookOptions& options) {
  json body = {{"name", options.name}, {"url", trim_blanks(options.url)}};
  if (options.has_token) {
    const auto token = read_text(options.token_file, kMaxTokenFileBytes);
    if (!token) return token;
    body["token"] = trim_blanks(*token);
  }
  return show(session, session.client.post("/v1/webhooks", body), [](const json& answer, const Style& style) {
    return fmt::format("created webhook {}\nA bucket's notification configuration names it as {}\n",
                       text_of(answer, "name"), style(Tone::strong, text_of(answer, "arn")));
  });
}

}  // namespace

std::string render_webhooks(const json& answer, const Style& style) {
  if (list_of(answer, "webhooks").empty()) return "no webhooks; create one with: cairn webhook create NAME URL\n";
  Table table({{"WEBHOOK"}, {"ARN"}, {"TOKEN"}, {"URL"}});
  for (const json& webhook : list_of(answer, "webhooks")) {
    table.add({{text_of(webhook, "name"), Tone::strong},
               text_of(webhook, "arn"),
               std::string(is_set(webhook, "has_token") ? "yes" : "none"),
               text_of(webhook, "url")});
  }
  return table.render(style);
}

void add_webhook_commands(CLI::App& app, Action& chosen) {
  auto* webhook = app.add_subcommand("webhook", "create, list and remove destinations for the events of buckets");
  webhook->require_subcommand(1);
  webhook->footer(
      "Examples:\n  cairn webhook create thumbnails https://app.example.org/events --token-file token.txt\n"
      "  cairn webhook remove thumbnails");

  webhook->add_subcommand("list", "list all webhooks, without their tokens")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/webhooks"), &render_webhooks); };
  });

  const auto options = std::make_shared<WebhookOptions>();
  auto* create = webhook->add_subcommand("create", "create a webhook, to which any bucket's owner can send events");
  create->add_option("name", options->name, "the webhook's name")->required()->type_name("NAME");
  create->add_option("url", options->url, "where the nodes post events")->required()->type_name("URL");
  const auto* token_file =
      create->add_option("--token-file", options->token_file, "holds a bearer token to send; - reads standard input")
          ->type_name("FILE");
  create->callback([&chosen, options, token_file] {
    options->has_token = token_file->count() > 0;
    chosen = [options](Session& s) { return create_webhook(s, *options); };
  });

  auto* remove = webhook->add_subcommand("remove", "remove a webhook; events that it has not received are dropped");
  remove->add_option("name", options->name, "the webhook's name")->required()->type_name("NAME");
  remove->callback([&chosen, options] {
    chosen = [options](Session& s) -> std::expected<std::string, Failure> {
      if (s.asks) {
        const auto agreed = confirm(fmt::format("Events that webhook {} has not received yet are dropped. Remove it?",
                                                printable(options->name)));
        if (!agreed) return std::unexpected(agreed.error());
      }
      return show(s, s.client.remove("/v1/webhooks/" + percent_encode(options->name)),
                  [](const json& answer, const Style&) {
                    return fmt::format("deleted webhook {}\n", text_of(answer, "deleted"));
                  });
    };
  });
}

}  // namespace cairn::cli
