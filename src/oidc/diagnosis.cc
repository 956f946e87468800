#include "oidc/diagnosis.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/health_codes.h"
#include "base/printable.h"
#include "oidc/code_flow.h"

namespace cairn::oidc {
namespace {

constexpr Duration kWatchInterval = seconds(10);

Step groups_step(const Federation::Source& source, const identity::Catalog& catalog) {
  if (source.issuer->settings().allow_anyone) return {"groups", true, "anyone whom the provider knows may log in"};
  const auto count = std::ranges::count_if(catalog.groups(), [&](const auto& item) {
    return source.provider->subject_of(item.second.outside_id).has_value();
  });
  if (count > 0) return {"groups", true, fmt::format("{} linked", count)};
  return {"groups", false,
          fmt::format("nobody may log in; run: cairn group create NAME --provider {} --outside-group GROUP",
                      source.provider->name)};
}

Task<Result<std::string>> describe_token(Issuer& issuer, const Probe& probe) {
  CO_TRY(const Token token, Token::parse(probe.token));
  CO_TRY(co_await issuer.verify(token, probe.now_unix_ns));
  const auto groups = list_claim(token.claims, issuer.settings().groups_claim);
  co_return printable(fmt::format("subject '{}', audiences [{}], groups [{}]", token.subject,
                                  fmt::join(token.audiences, ", "), fmt::join(groups, ", ")));
}

Alarm provider_alarm(const std::string& name, const Issuer::Fault& fault, bool fails_logins) {
  return {.code = health_code::kOidcUnavailable,
          .what = fmt::format("identity provider '{}' fails at the step '{}': {}", name, fault.step, fault.cause),
          .danger = "new logins through it may fail; sessions, access keys and local logins still work",
          .cure = "cairn oidc test " + name,
          .unhealthy = fails_logins};
}

Task<std::optional<Alarm>> check_provider(Federation::Source source, bool fetches_keys) {
  Issuer& issuer = *source.issuer;
  if (fetches_keys) {
    const bool has_keys = (co_await issuer.load()).has_value();
    if (issuer.fault()) co_return provider_alarm(source.provider->name, *issuer.fault(), !has_keys);
  }
  // Only after a failed login, since each try is in the provider's log of attacks.
  if (!issuer.refuses_client()) co_return std::nullopt;
  const Result<void> client = co_await check_client(source.issuer, "http://localhost/");
  if (!issuer.refuses_client()) co_return std::nullopt;
  const std::string cause =
      client ? "it has refused the client id or secret at a recent login" : client.error().message();
  co_return provider_alarm(source.provider->name, {"client", cause}, true);
}

}  // namespace

Task<std::vector<Step>> test_provider(Federation::Source source, identity::CatalogPtr catalog, Probe probe) {
  Issuer& issuer = *source.issuer;
  co_await issuer.fetch(Duration{});
  const auto fault = issuer.fault();
  std::vector<Step> steps;
  if (issuer.needs_discovery() && (!fault || fault->step != "discovery"))
    steps.push_back({"discovery", true, issuer.settings().issuer});
  steps.push_back(fault ? Step{fault->step, false, fault->cause}
                        : Step{"keys", true, fmt::format("{} for signatures", issuer.keys().size())});
  const bool has_logins = !issuer.settings().client_id.empty();
  if (steps.back().ok && has_logins) {
    const Result<void> client = co_await check_client(source.issuer, probe.redirect_uri);
    steps.push_back(
        {"client", client.has_value(), client ? "the token endpoint accepts the client" : client.error().message()});
  }
  if (steps.back().ok && !probe.token.empty()) {
    const Result<std::string> token = co_await describe_token(issuer, probe);
    steps.push_back({"token", token.has_value(), token ? *token : token.error().message()});
  }
  if (steps.back().ok && has_logins) steps.push_back(groups_step(source, *catalog));
  co_return steps;
}

Task<void> watch_providers(Federation* federation, Loop* loop, Alarms* alarms, bool fetches_keys, CancelToken cancel) {
  std::set<std::string> raised;
  while (co_await loop->sleep(kWatchInterval, cancel)) {
    const auto sources = co_await federation->sources({.deadline = loop->now() + kWatchInterval, .cancel = cancel});
    if (!sources) continue;
    std::set<std::string> failing;
    for (const Federation::Source& source : *sources) {
      if (cancel.cancelled()) continue;
      std::optional<Alarm> alarm = co_await check_provider(source, fetches_keys);
      if (!alarm) continue;
      const std::string key = "oidc/" + source.provider->name;
      alarms->raise(key, *std::move(alarm));
      failing.insert(key);
    }
    for (const std::string& key : raised) {
      if (!failing.contains(key) && !cancel.cancelled()) alarms->clear(key);
    }
    raised = std::move(failing);
  }
}

}  // namespace cairn::oidc
