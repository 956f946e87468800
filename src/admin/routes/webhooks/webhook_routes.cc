// Webhooks, the destinations of event notifications. Only the administrator chooses the URLs that a node calls; owners
// of buckets refer to them by name. No response contains a bearer token.
#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/object_members.h"
#include "object/directory.h"
#include "object/object_store.h"
#include "system/url.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxWebhookUrlBytes = 2048;
constexpr size_t kMaxWebhookTokenBytes = 4096;

json webhook_json(const object::Secret& webhook) {
  return {{"name", webhook.name},
          {"url", webhook.url},
          {"arn", fmt::format("arn:cairn:sqs::{}:webhook", webhook.name)},
          {"has_token", !webhook.secret.empty()}};
}

// The URL and the token go into a request's head.
bool is_visible_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

Result<void> check_webhook_url(std::string_view url) {
  if (const auto parsed = system::Url::parse(url); !parsed)
    return Error(Errc::invalid_argument, "a webhook's URL " + parsed.error().message());
  if (is_visible_ascii(url)) return {};
  return Error(Errc::invalid_argument, "a webhook's URL must have spaces and non-ASCII characters percent-encoded");
}

JsonTask list_webhooks(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const auto webhooks, co_await call.directory().list_webhooks(call.within()));
  for (const object::Secret& webhook : webhooks) {
    if (!page.take(webhook.name)) continue;
    json& item = page.add(webhook_json(webhook));
    item["created_unix_ns"] = webhook.created_unix_ns;
  }
  co_return page.answer("webhooks");
}

JsonTask create_webhook(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "url", "token"}));
  object::Secret webhook;
  CO_TRY(webhook.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(webhook.url, text_member(body, "url", kMaxWebhookUrlBytes));
  CO_TRY(webhook.secret, text_member(body, "token", kMaxWebhookTokenBytes));
  CO_TRY(object::check_directory_name("a webhook", webhook.name));
  CO_TRY(check_webhook_url(webhook.url));
  if (!is_visible_ascii(webhook.secret)) {
    co_return Error(Errc::invalid_argument,
                    "a token may contain only visible ASCII characters; leave out the word 'Bearer'");
  }
  CO_TRY(naming("webhook", webhook.name, co_await call.directory().add_webhook(webhook, call.within())));
  co_return webhook_json(webhook);
}

JsonTask delete_webhook(const Call& call) {
  CO_TRY(naming("webhook", call.name, co_await call.directory().remove_webhook(call.name, call.within())));
  co_return json{{"deleted", call.name}};
}

}  // namespace

std::vector<Route> webhook_routes() {
  return {
      // A webhook's URL may contain a credential.
      {"GET", "/v1/webhooks", kAdministrators, &list_webhooks, Input::page},
      {"POST", "/v1/webhooks", kAdministrators, {&create_webhook, 201}, Input::body},
      {"DELETE", "/v1/webhooks/{}", kAdministrators, &delete_webhook},
  };
}

}  // namespace cairn::admin
