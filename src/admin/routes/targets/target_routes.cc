#include "admin/routes/targets/target_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/labels.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "base/typed_text.h"
#include "block/edit_steps.h"
#include "gateway/nvmf/dhchap.h"
#include "gateway/nvmf/tls_key.h"
#include "reactor/task.h"

namespace cairn::admin {

json names_of(const block::TargetRecord& target) {
  const block::Target named{.id = target.id, .name = target.name, .name_tag = target.name_tag};
  return {{"name", target.name}, {"nqn", named.nqn()}, {"iqn", named.iqn()}};
}

json numbers_of(uint32_t number) {
  // From LUN 256 on, SCSI sets the bit for flat addressing, and Linux, libiscsi and QEMU count it as part of the
  // number.
  const uint32_t lun = number <= 256 ? number - 1 : 0x4000 | (number - 1);
  return {{"number", number}, {"namespace", number}, {"lun", lun}};
}

void add_sessions(json& list, const std::vector<block::HostSession>& sessions, std::string_view target,
                  uint32_t number) {
  for (const block::HostSession& session : sessions) {
    if (session.target != target) continue;
    list.push_back({{"host", session.host},
                    {"address", session.address},
                    {"target", session.target},
                    {"gateway", session.gateway}});
    if (std::ranges::count(session.stale_numbers, number) > 0) list.back()["must_reconnect"] = true;
  }
}

namespace {

constexpr size_t kMinChapBytes = 12;
constexpr size_t kMaxSecretBytes = 255;

bool is_open(const block::TargetRecord& target) { return target.hosts.empty() && !target.closed; }

// Whoever restricts a target believes that its volumes are protected.
json open_elsewhere(const block::TargetRecord& target, const block::Catalog& catalog) {
  json list = json::array();
  if (is_open(target)) return list;
  std::set<Id128> members;
  for (const auto& [number, volume] : target.members) members.insert(volume);
  for (const auto& [name, other] : catalog.targets) {
    if (!is_open(other)) continue;
    for (const auto& [number, volume] : other.members) {
      const block::VolumeRecord* record = members.contains(volume) ? catalog.find(volume) : nullptr;
      if (record != nullptr) list.push_back({{"volume", record->name}, {"target", name}});
    }
  }
  return list;
}

json volumes_of(const block::TargetRecord& target, const block::Catalog& catalog) {
  json volumes = json::array();
  for (const auto& [number, volume] : target.members) {
    const block::VolumeRecord* record = catalog.find(volume);
    if (record == nullptr) continue;
    json member = numbers_of(number);
    member["name"] = record->name;
    if (target.exclusive.contains(volume)) member["exclusive"] = true;
    volumes.push_back(std::move(member));
  }
  return volumes;
}

// `is_brief`: with the number of its volumes in place of their list.
json target_json(const block::TargetRecord& target, const block::Catalog& catalog, bool is_brief = false) {
  json hosts = json::array();
  for (const auto& host : target.hosts) {
    hosts.push_back({{"name", host.name},
                     {"has_secret", !host.secret.empty()},
                     {"has_target_secret", !host.target_secret.empty()},
                     {"has_tls_key", !host.tls_key.empty()}});
  }
  json out = names_of(target);
  out["id"] = target.id.to_string();
  if (is_brief) {
    out["volume_count"] = target.members.size();
  } else {
    out["volumes"] = volumes_of(target, catalog);
  }
  out["hosts"] = std::move(hosts);
  if (target.closed) out["closed"] = true;
  add_labels(out, target.labels);
  if (json open = open_elsewhere(target, catalog); !open.empty()) out["open_elsewhere"] = std::move(open);
  return out;
}

// What a change of a target answers: the target as it is now.
Result<json> changed_target_json(const block::Catalog& catalog, std::string_view name) {
  const auto target = catalog.targets.find(name);
  if (target == catalog.targets.end()) {
    return Error(Errc::not_found, fmt::format("target '{}' was removed during the request", name));
  }
  return target_json(target->second, catalog);
}

// With "idempotent", there is no error if the target lacks what was to be taken from it.
Result<json> respond_to_removal(const Result<void>& removed, bool idempotent, const block::Catalog& catalog,
                                std::string_view name) {
  const bool is_repeated = idempotent && removed.code() == Errc::not_found && catalog.targets.contains(name);
  if (!removed && !is_repeated) return removed.error();
  return changed_target_json(catalog, name);
}

using TargetSettings = block::VolumeManager::TargetSettings;

Result<TargetSettings> change_settings(TargetSettings settings, const json& body) {
  TRY(revise_flag(settings.closed, body, "closed"));
  TRY(settings.labels, revise_labels(settings.labels, body));
  return settings;
}

// For an idempotent create that has found the target.
Result<void> check_same_target(const block::Catalog& catalog, std::string_view name, const TargetSettings& wanted) {
  TRY(const block::TargetRecord found, block::find_target(catalog, name));
  if (found.closed != wanted.closed) return exists_with("target", name, "another value of 'closed'");
  if (!includes_labels(found.labels, wanted.labels)) return exists_with("target", name, "other labels");
  return {};
}

bool is_attached(const block::Catalog& catalog, std::string_view target, std::string_view volume,
                 const block::VolumeManager::Attachment& how) {
  const auto to = block::find_target(catalog, target);
  const auto member = block::find_volume(catalog, volume);
  if (!to || !member || to->exclusive.contains(member->id) != how.exclusive) return false;
  return std::ranges::any_of(to->members, [&](const auto& place) {
    return place.second == member->id && (how.number == 0 || how.number == place.first);
  });
}

// What no login could pass with is refused now, and not days later at the host. Empty: none.
Result<void> check_secrets(std::string_view host, std::string_view secret, std::string_view target_secret) {
  if (secret.empty() && target_secret.empty()) return {};
  if (secret.empty()) {
    return Error(Errc::invalid_argument, "a target secret (mutual authentication) requires a host secret; set both");
  }
  if (secret == target_secret) {
    return Error(Errc::invalid_argument,
                 "the host secret and the target secret must differ, to prevent reflection attacks");
  }
  if (!host.starts_with("nqn.")) {
    // RFC 7143 section 9.2.1: a shorter one can be guessed from a login that was overheard.
    const auto is_short = [](std::string_view text) { return !text.empty() && text.size() < kMinChapBytes; };
    if (!is_short(secret) && !is_short(target_secret)) return {};
    return Error(Errc::invalid_argument,
                 fmt::format("an iSCSI secret must have at least {} characters", kMinChapBytes));
  }
  TRY(nvmf::DhchapKey::parse(secret));
  if (!target_secret.empty()) {
    TRY(nvmf::DhchapKey::parse(target_secret));
  }
  return {};
}

// Empty: none.
Result<void> check_tls_key(std::string_view host, std::string_view key) {
  if (key.empty()) return {};
  if (!host.starts_with("nqn."))
    return Error(Errc::invalid_argument, "TLS keys are supported only for NVMe hosts (nqn....)");
  TRY(nvmf::TlsKey::parse(key));
  return {};
}

// Also as the line of /etc/iscsi/initiatorname.iscsi.
Result<std::string> host_member(const json& body) {
  constexpr std::string_view kPrefix = "InitiatorName=";
  TRY(const std::string text, text_member(body, "host", 2 * kMaxNameBytes));
  std::string_view name = trim_blanks(text);
  if (name.starts_with(kPrefix)) name.remove_prefix(kPrefix.size());
  if (name.size() <= kMaxNameBytes) return std::string(name);
  return Error(Errc::invalid_argument, fmt::format("'host' is longer than {} bytes", kMaxNameBytes));
}

// A secret that the request doesn't name stays; an empty one is removed.
Result<block::HostEntry> change_host(block::HostEntry host, const json& body) {
  for (const auto& [member, value] :
       {std::pair("secret", &host.secret), {"target_secret", &host.target_secret}, {"tls_key", &host.tls_key}}) {
    if (!has_member(body, member)) continue;
    TRY(*value, text_member(body, member, kMaxSecretBytes));
    // These are base64, often pasted with their line end. A CHAP secret may contain anything.
    if (host.name.starts_with("nqn.")) *value = std::string(trim_blanks(*value));
  }
  if (host.secret.empty() && !has_member(body, "target_secret")) host.target_secret.clear();
  TRY(check_secrets(host.name, host.secret, host.target_secret));
  TRY(check_tls_key(host.name, host.tls_key));
  return host;
}

JsonTask show_target(const Call& call) {
  const block::Activities activities = co_await call.api.node.volumes().activity();
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  const auto target = catalog.targets.find(call.name);
  if (target == catalog.targets.end()) {
    co_return Error(Errc::not_found, fmt::format("there is no target '{}'", call.name));
  }
  // Other parameters are ignored, as on most routes that read.
  json answer = target_json(target->second, catalog, flag_parameter(call.request, "brief").value_or(false));
  add_sessions(answer["connected"] = json::array(), activities.sessions, call.name, 0);
  for (const auto& [number, volume] : target->second.members) {
    if (activities.may_omit_hosts_of(volume)) answer["connected_incomplete"] = true;
  }
  co_return answer;
}

JsonTask list_targets(const Call& call) {
  CO_TRY(auto page, Page::parse(call.request, {"label", "brief"}));
  CO_TRY(const auto is_brief, page.flag("brief"));
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  for (const auto& [name, target] : catalog.targets) {
    if (page.has_labels(target.labels) && page.take(name)) page.add(target_json(target, catalog, is_brief));
  }
  co_return page.answer("targets");
}

JsonTask create_target(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"name", "closed", "labels", "idempotent"}));
  CO_TRY(const auto name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(const auto settings, change_settings({}, body));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  block::VolumeManager& volumes = call.api.node.volumes();
  const auto created = co_await volumes.create_target(name, settings, call.client_context());
  call.found_existing = idempotent && created.code() == Errc::already_exists;
  CO_TRY(call.found_existing ? check_same_target(volumes.catalog(), name, settings) : created);
  co_return changed_target_json(volumes.catalog(), name);
}

JsonTask update_target(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"closed", "labels"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'closed', 'labels' or both");
  block::VolumeManager& volumes = call.api.node.volumes();
  const auto revise = [&body](TargetSettings before) { return change_settings(std::move(before), body); };
  CO_TRY(co_await volumes.update_target(call.name, revise, call.client_context()));
  CO_TRY(const block::TargetRecord target, block::find_target(volumes.catalog(), call.name));
  co_return target_json(target, volumes.catalog());
}

JsonTask delete_target(const Call& call) {
  CO_TRY(co_await call.api.node.volumes().remove_target(call.name, call.client_context()));
  co_return json{{"deleted", call.name}};
}

JsonTask attach_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"volume", "number", "exclusive", "idempotent"}));
  CO_TRY(const auto volume, text_member(body, "volume", kMaxNameBytes));
  CO_TRY(const auto number, number_member(body, "number", 0));
  CO_TRY(const auto exclusive, flag_member(body, "exclusive"));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  block::VolumeManager& volumes = call.api.node.volumes();
  const block::VolumeManager::Attachment how{.number = static_cast<uint32_t>(std::min<uint64_t>(number, UINT32_MAX)),
                                             .exclusive = exclusive};
  const auto attached = co_await volumes.attach(call.name, volume, how, call.client_context());
  const bool is_repeated =
      idempotent && attached.code() == Errc::already_exists && is_attached(volumes.catalog(), call.name, volume, how);
  if (!attached && !is_repeated) co_return attached.error();
  co_return changed_target_json(volumes.catalog(), call.name);
}

JsonTask detach_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"volume", "idempotent"}));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  CO_TRY(const auto volume, text_member(body, "volume", kMaxNameBytes));
  if (idempotent && volume.empty()) co_return Error(Errc::invalid_argument, "give 'volume'");
  block::VolumeManager& volumes = call.api.node.volumes();
  const auto detached = co_await volumes.detach(call.name, volume, call.client_context());
  co_return respond_to_removal(detached, idempotent, volumes.catalog(), call.name);
}

JsonTask admit_host(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"host", "secret", "target_secret", "tls_key"}));
  CO_TRY(const auto host, host_member(body));
  block::VolumeManager& volumes = call.api.node.volumes();
  const auto revise = [&body](block::HostEntry before) { return change_host(std::move(before), body); };
  CO_TRY(co_await volumes.admit_host(call.name, host, revise, call.client_context()));
  co_return changed_target_json(volumes.catalog(), call.name);
}

JsonTask expel_host(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"host", "idempotent"}));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  CO_TRY(const auto host, host_member(body));
  if (idempotent && host.empty()) co_return Error(Errc::invalid_argument, "give 'host'");
  block::VolumeManager& volumes = call.api.node.volumes();
  const auto expelled = co_await volumes.expel_host(call.name, host, call.client_context());
  co_return respond_to_removal(expelled, idempotent, volumes.catalog(), call.name);
}

}  // namespace

std::vector<Route> target_routes() {
  return {
      {"GET", "/v1/targets", kAllRoles, &list_targets, Input::page, Trait::volumes},
      {"POST", "/v1/targets", kProvisioners, {&create_target, 201}, Input::body, Trait::volumes},
      {"GET", "/v1/targets/{}", kAllRoles, &show_target, Input::none, Trait::volumes},
      {"DELETE", "/v1/targets/{}", kProvisioners, &delete_target, Input::none, Trait::volumes},
      {"POST", "/v1/targets/{}/update", kProvisioners, &update_target, Input::body, Trait::volumes},
      {"POST", "/v1/targets/{}/attach", kProvisioners, &attach_volume, Input::body, Trait::volumes},
      {"POST", "/v1/targets/{}/detach", kProvisioners, &detach_volume, Input::body, Trait::volumes},
      {"POST", "/v1/targets/{}/admit", kProvisioners, &admit_host, Input::body, Trait::volumes},
      {"POST", "/v1/targets/{}/expel", kProvisioners, &expel_host, Input::body, Trait::volumes},
  };
}

}  // namespace cairn::admin
