#include "object/background/event_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/bounded_clock.h"
#include "base/health_codes.h"
#include "base/log.h"
#include "base/printable.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

constexpr size_t kEventsPerRequest = 100;
// A slow webhook that takes one event in each request must not keep the others waiting for a whole page.
constexpr Duration kWebhookTurn = seconds(1);
constexpr Duration kFirstWebhookPause = seconds(1);
constexpr Duration kLongestWebhookPause = seconds(60);
// That after the fourth failure in a row.
constexpr Duration kReportedWebhookPause = seconds(8);

}  // namespace

Task<Result<bool>> EventSender::send(engine::GroupId group, CallContext context) {
  bool delivered = false;
  for (kv::ScanOptions rest = keys::starting_with(keys::kEvents);;) {
    CO_TRY(auto items, co_await client::scan_all(core_.client, group, rest, core_.call(context), kEventsPerRequest));
    if (items.empty()) co_return delivered;
    const std::string webhook(keys::webhook_of_event(items.front().key));
    rest.begin = kv::prefix_end(keys::event_prefix(webhook));
    std::erase_if(items, [&](const kv::KeyValue& item) { return item.key >= rest.begin; });
    CO_TRY(const bool sent, co_await send_page(group, webhook, std::move(items), context));
    delivered = delivered || sent;
  }
}

void EventSender::report(Alarms& alarms) const {
  const std::string code = health_code::kWebhookFailing;
  std::string what;
  for (const auto& [webhook, backoff] : failing_) {
    // Without a recent attempt, its events are gone, or another reactor sends them.
    if (backoff.pause < kReportedWebhookPause || backoff.until + kLongestWebhookPause < core_.loop.now()) continue;
    what += fmt::format("{}webhook {} takes no events: {}", what.empty() ? "" : "; ", webhook, backoff.error);
  }
  if (what.empty()) {
    alarms.clear(code);
    return;
  }
  alarms.raise(code, {.code = code,
                      .what = printable(what),
                      .danger = "events that wait for 7 days are dropped",
                      .cure = "repair the receiver, or remove the webhook; see cairn webhook list"});
}

Task<Result<bool>> EventSender::send_page(engine::GroupId group, std::string webhook, std::vector<kv::KeyValue> items,
                                          CallContext context) {
  const Result<Secret> target = co_await directory_.find_webhook(webhook, context);
  if (!target && target.code() != Errc::not_found) co_return target.error();
  if (!target) failing_.erase(webhook);
  kv::Batch dropped;
  kv::Batch sent;
  std::vector<StoredEvent> events;
  for (kv::KeyValue& item : items) {
    CO_TRY(StoredEvent event, decode_event(item.value, region_));
    const bool drops = !target || earliest_unix_ns(core_.wall) - event.unix_ns > kEventLifetime.ns;
    (drops ? dropped : sent).mutations.push_back({std::move(item.key), std::nullopt});
    if (!drops) events.push_back(std::move(event));
  }
  if (const size_t count = dropped.mutations.size(); count > 0) {
    CO_TRY(co_await core_.client.kv_batch(group, std::move(dropped), mem::Purpose::internal, core_.call(context)));
    core_.metrics.events_dropped.add(count);
    co_return true;
  }
  if (const auto failing = failing_.find(webhook);
      failing != failing_.end() && failing->second.until > core_.loop.now())
    co_return false;
  Result<void> posted;
  sent.mutations.resize(co_await deliver(*target, std::move(events), posted));
  if (!sent.mutations.empty() && failing_.erase(webhook) > 0) LOG(info, "webhook {} takes events again", webhook);
  if (!posted) {
    core_.metrics.webhook_failures.add();
    Backoff& backoff = failing_[webhook];
    if (backoff.pause.ns == 0)
      LOG(warn, "webhook {}: {}; its events are kept and sent again", webhook, posted.error().message());
    backoff.pause = std::clamp(backoff.pause * 2, kFirstWebhookPause, kLongestWebhookPause);
    backoff.error = posted.error().message();
    backoff.until = core_.loop.now() + backoff.pause;
  }
  if (sent.mutations.empty()) co_return false;
  core_.metrics.events_sent.add(sent.mutations.size());
  CO_TRY(co_await core_.client.kv_batch(group, std::move(sent), mem::Purpose::internal, core_.call(context)));
  co_return true;
}

Task<size_t> EventSender::deliver(Secret webhook, std::vector<StoredEvent> events, Result<void>& failure) {
  const Time until = core_.loop.now() + kWebhookTurn;
  size_t taken = 0;
  while (taken < events.size() && core_.loop.now() < until) {
    std::string body = std::move(events[taken].json);
    size_t end = taken + 1;
    if (!events[taken].is_whole_message) {
      for (; end < events.size() && !events[end].is_whole_message; ++end) body.append(",").append(events[end].json);
      body = fmt::format(R"({{"Records":[{}]}})", body);
    }
    failure = co_await post(webhook, std::move(body));
    if (!failure) break;
    taken = end;
  }
  co_return taken;
}

Task<Result<void>> EventSender::post(Secret webhook, std::string body) {
  HttpCaller::Request request{
      .url = webhook.url, .headers = {"Content-Type: application/json"}, .body = std::move(body)};
  if (!webhook.secret.empty()) request.headers.push_back("Authorization: Bearer " + webhook.secret);
  CO_TRY(const HttpCaller::Response response, co_await caller_.call(std::move(request)));
  if (response.status / 100 != 2)
    co_return Error(Errc::unavailable, fmt::format("it responded with status {}", response.status));
  co_return Result<void>{};
}

}  // namespace cairn::object
