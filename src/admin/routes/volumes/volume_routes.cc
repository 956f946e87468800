#include "admin/routes/volumes/volume_routes.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "admin/auth/scope.h"
#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/labels.h"
#include "admin/routes/activity/volume_figures.h"
#include "admin/routes/groups.h"
#include "admin/routes/targets/target_routes.h"
#include "base/decimal.h"
#include "block/edit_steps.h"
#include "control/windows.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

void add_placement(json& answer, const block::VolumePlacement& placement) {
  answer["width"] = placement.width == block::kWidthAll ? json("all") : json(placement.width);
  for (const engine::GroupId group : placement.groups) answer["groups"].push_back(group.value);
  if (!placement.preferred_node.empty()) answer["preferred_node"] = placement.preferred_node;
}

void add_current_leader(json& answer, const block::CurrentLeader& leader) {
  if (!leader.node.empty()) answer["leading_node"] = leader.node;
  answer["leaderless_groups"] = leader.leaderless_groups;
}

// Also takes a number as text, which is how command lines and storage classes have it.
Result<std::optional<uint32_t>> width_member(const json& body) {
  if (!has_member(body, "width")) return std::nullopt;
  const json& given = body["width"];
  if (given == "all") return block::kWidthAll;
  const uint64_t width = given.is_string() ? parse_decimal(given.get<std::string>()).value_or(0)
                                           : number_member(body, "width", 0).value_or(0);
  if (width >= 1 && width <= control::kMaxWindowWidth) return static_cast<uint32_t>(width);
  return Error(Errc::invalid_argument,
               fmt::format("the width must be a number of groups from 1 to {}, or 'all'", control::kMaxWindowWidth));
}

// With a single gateway there is nothing to prefer.
void add_preferred_gateway(json& place, const block::VolumeRecord& volume, std::string_view target,
                           const block::Paths& paths) {
  if (paths.gateways().size() < 2) return;
  const auto window = volume.layer.window();
  const uint16_t group = paths.current_group(
      volume.id, window ? std::optional(block::window_key(volume.layer.pool(), *window)) : std::nullopt);
  const bool is_leader = group > block::Paths::kGroups;
  const auto found = paths.gateways().find(is_leader ? paths.preferred_gateway(group)
                                                     : paths.of_target(target, 0).preferred_gateway(group));
  if (found == paths.gateways().end()) return;
  place["preferred_gateway"] = {
      {"number", found->first}, {"nvmf", found->second.nvmf}, {"iscsi", found->second.iscsi}, {"is_leader", is_leader}};
}

json record_json(const block::VolumeRecord& volume, const block::VolumeManager& volumes) {
  json targets = json::array();
  for (const auto& [name, number] : volumes.catalog().places_of(volume.id)) {
    const block::TargetRecord& target = volumes.catalog().targets.find(name)->second;
    json place = names_of(target);
    if (target.exclusive.contains(volume.id)) place["exclusive"] = true;
    place.update(numbers_of(number));
    add_preferred_gateway(place, volume, name, volumes.paths());
    targets.push_back(std::move(place));
  }
  json answer = {{"id", volume.id.to_string()},
                 {"name", volume.name},
                 {"bytes", volume.bytes},
                 {"block_bytes", volume.block_bytes},
                 {"created_unix_ns", volume.created_unix_ns},
                 {"source", volume.source},
                 {"pool", volumes.pool_of(volume)},
                 {"limits", describe(volume.limits)},
                 {"snapshots", volumes.catalog().snapshots_of(volume.id).size()},
                 {"may_have_lost", volumes.may_have_lost(volume)},
                 {"targets", std::move(targets)}};
  add_placement(answer, volumes.placement_of(volume));
  add_labels(answer, volume.labels);
  return answer;
}

json record_json(const std::string& volume, const block::SnapshotRecord& snapshot) {
  json answer = {{"volume", volume},
                 {"volume_id", snapshot.volume.to_string()},
                 {"name", snapshot.name},
                 {"bytes", snapshot.bytes},
                 {"created_unix_ns", snapshot.created_unix_ns}};
  add_labels(answer, snapshot.labels);
  return answer;
}

struct SnapshotName {
  std::string volume;
  std::string snapshot;
};

Error no_snapshot(const SnapshotName& name) {
  return {Errc::not_found, fmt::format("volume '{}' has no snapshot '{}'", name.volume, name.snapshot)};
}

Result<SnapshotName> parse_snapshot(std::string_view text) {
  const size_t at = text.find('@');
  if (at == std::string_view::npos) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not a snapshot name: use VOLUME@SNAPSHOT", text));
  }
  return SnapshotName{std::string(text.substr(0, at)), std::string(text.substr(at + 1))};
}

Result<block::VolumeManager::NewVolume> parse_new_volume(const json& body) {
  block::VolumeManager::NewVolume wanted;
  TRY(wanted.labels, revise_labels({}, body));
  TRY(wanted.name, text_member(body, "name", kMaxNameBytes));
  TRY(wanted.pool, text_member(body, "pool", kMaxNameBytes));
  TRY(wanted.width, width_member(body));
  TRY(wanted.bytes, size_member(body, "bytes", 0));
  TRY(const uint64_t block_bytes, size_member(body, "block_bytes", wanted.block_bytes));
  wanted.block_bytes = static_cast<uint32_t>(std::min<uint64_t>(block_bytes, UINT32_MAX));
  TRY(const std::string source, text_member(body, "source", kMaxNameBytes));
  TRY(wanted.source_volume, text_member(body, "clone_of", kMaxNameBytes));
  if (!(source + wanted.source_volume).empty() && has_member(body, "block_bytes")) {
    return Error(Errc::invalid_argument, "a clone inherits the block size of its source: omit 'block_bytes'");
  }
  if (!source.empty()) {
    if (!wanted.source_volume.empty()) return Error(Errc::invalid_argument, "give 'source' or 'clone_of', not both");
    TRY(auto snapshot, parse_snapshot(source));
    if (snapshot.snapshot.empty()) return no_snapshot(snapshot);
    wanted.source_volume = std::move(snapshot.volume);
    wanted.source_snapshot = std::move(snapshot.snapshot);
  }
  if (const auto target = body.find("target"); target != body.end()) {
    if (target->is_null()) {
      wanted.target.reset();
    } else {
      TRY(wanted.target, text_member(body, "target", kMaxNameBytes));
    }
  }
  return wanted;
}

// Otherwise the target's hosts would get to read data through the clone that they can't read in its source.
bool is_source_on_target(const block::Catalog& catalog, const block::VolumeManager::NewVolume& clone) {
  const auto source = block::find_volume(catalog, clone.source_volume);
  const auto is_its_target = [&clone](const auto& place) { return place.first == clone.target; };
  return source && std::ranges::any_of(catalog.places_of(source->id), is_its_target);
}

struct NewSnapshots {
  std::vector<std::string> volumes;
  std::string name;
  ResourceLabels labels;
  bool idempotent = false;
};

Result<NewSnapshots> parse_new_snapshots(const Request& request) {
  TRY(const json body, parse_body(request, {"volumes", "name", "labels", "idempotent"}));
  NewSnapshots wanted;
  TRY(wanted.labels, revise_labels({}, body));
  TRY(wanted.idempotent, flag_member(body, "idempotent"));
  TRY(wanted.name, text_member(body, "name", kMaxNameBytes));
  TRY(wanted.volumes, name_list_member(body, "volumes"));
  return wanted;
}

// As the catalog has it at this moment: somebody else may have removed it.
// The snapshots and clones whose lost ranges accept-loss of the volume can also turn into zeroes.
void add_shared_losses(json& answer, const block::VolumeManager& volumes, Id128 id) {
  for (const auto& [name, volume] : volumes.catalog().volumes) {
    if (volume.id != id && volume.source_id != id) continue;
    if (volume.id != id && volumes.may_have_lost(volume)) answer["loss_shared_with"].push_back(name);
    block::VolumeRecord at_snapshot = volume;
    for (const block::SnapshotRecord* snapshot : volumes.catalog().snapshots_of(volume.id)) {
      at_snapshot.layer.number = snapshot->layer;
      if (volumes.may_have_lost(at_snapshot)) answer["loss_shared_with"].push_back(name + "@" + snapshot->name);
    }
  }
}

Result<json> describe_volume(const block::VolumeManager& volumes, const std::string& name) {
  TRY(const block::VolumeRecord volume, block::find_volume(volumes.catalog(), name));
  return record_json(volume, volumes);
}

Result<block::SnapshotRecord> find_snapshot(const block::Catalog& catalog, const SnapshotName& name) {
  TRY(const block::VolumeRecord volume, block::find_volume(catalog, name.volume));
  const auto snapshot = catalog.snapshots.find({volume.id, name.snapshot});
  if (snapshot == catalog.snapshots.end()) return no_snapshot(name);
  return snapshot->second;
}

// Empty: the volume is as a create asks for it.
std::string_view volume_difference(const block::VolumeManager& volumes, const block::VolumeRecord& found,
                                   const block::VolumeManager::NewVolume& wanted) {
  const bool is_clone = !wanted.source_volume.empty();
  std::string source = is_clone ? volume_name(volumes.catalog(), wanted.source_volume) : "";
  if (is_clone && !wanted.source_snapshot.empty()) source += "@" + wanted.source_snapshot;
  if (found.source != source) return "another source";
  if (!is_clone && found.block_bytes != wanted.block_bytes) return "another block size";
  if ((!is_clone || wanted.bytes != 0) && found.bytes != wanted.bytes) return "another size";
  if (!wanted.pool.empty() && volumes.pool_of(found) != wanted.pool) return "another pool";
  if (wanted.width) {
    // A width may have grown since.
    const uint32_t width = volumes.placement_of(found).width;
    if (width < *wanted.width || (width == block::kWidthAll && *wanted.width != width)) return "another width";
  }
  const auto is_wanted = [&](const auto& place) { return place.first == wanted.target; };
  if (wanted.target && std::ranges::none_of(volumes.catalog().places_of(found.id), is_wanted)) return "other targets";
  return includes_labels(found.labels, wanted.labels) ? "" : "other labels";
}

// Whether all these snapshots exist, and were taken together.
bool has_snapshots(const block::Catalog& catalog, const NewSnapshots& wanted) {
  std::set<int64_t> times;
  for (const std::string& volume : wanted.volumes) {
    const auto found = find_snapshot(catalog, {volume, wanted.name});
    if (!found || !includes_labels(found->labels, wanted.labels)) return false;
    times.insert(found->created_unix_ns);
  }
  return times.size() == 1;
}

// Sizes that can't be right are left for the manager to refuse.
uint64_t in_whole_blocks(uint64_t bytes, uint32_t block_bytes) {
  if (block_bytes == 0 || bytes > block::kMaxVolumeBytes) return bytes;
  return (bytes + block_bytes - 1) / block_bytes * block_bytes;
}

// The volume, and the size that was asked for if that was rounded up.
Result<json> find_sized_volume(const block::VolumeManager& volumes, const std::string& name, uint64_t requested) {
  TRY(json volume, describe_volume(volumes, name));
  if (requested != 0 && volume["bytes"] != requested) volume["requested_bytes"] = requested;
  return volume;
}

JsonTask list_volumes(const Call& call) {
  CO_TRY(auto page, Page::parse(call.request, {"label", "pool", "target"}));
  const block::VolumeManager& volumes = call.api.node.volumes();
  const std::optional<std::string_view> target = page.filter("target");
  const auto is_target = [&](const auto& place) { return place.first == target; };
  for (const auto& [name, volume] : volumes.catalog().volumes) {
    if (block::is_staged(volume)) continue;
    if (!page.has_labels(volume.labels) || !page.passes("pool", volumes.pool_of(volume))) continue;
    if (target && std::ranges::none_of(volumes.catalog().places_of(volume.id), is_target)) continue;
    if (page.take(name)) page.add(record_json(volume, volumes));
  }
  co_return page.answer("volumes");
}

JsonTask create_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"name", "bytes", "block_bytes", "source", "clone_of", "target",
                                                    "pool", "width", "labels", "idempotent"}));
  CO_TRY(auto wanted, parse_new_volume(body));
  CO_TRY(const auto idempotent, flag_member(body, "idempotent"));
  const uint64_t requested = wanted.bytes;
  if (wanted.source_volume.empty()) wanted.bytes = in_whole_blocks(requested, wanted.block_bytes);
  block::VolumeManager& volumes = call.api.node.volumes();
  if (!wanted.source_volume.empty() && !body.contains("target") && !is_source_on_target(volumes.catalog(), wanted))
    wanted.target.reset();
  const auto created = co_await volumes.create(wanted, call.client_context());
  if (created) co_return find_sized_volume(volumes, wanted.name, requested);
  const auto found = block::find_volume(volumes.catalog(), wanted.name);
  if (created.code() != Errc::already_exists || !idempotent || !found) co_return created.error();
  if (const std::string_view difference = volume_difference(volumes, *found, wanted); !difference.empty())
    co_return exists_with("volume", wanted.name, difference);
  call.found_existing = true;
  co_return find_sized_volume(volumes, wanted.name, wanted.source_volume.empty() ? requested : 0);
}

JsonTask update_volume(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"labels", "width"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'labels' or 'width'");
  CO_TRY(const std::optional<uint32_t> width, width_member(body));
  std::optional<block::CurrentLeader> leader;
  if (width) {
    // A width can't be taken back, so bad labels are refused first.
    CO_TRY(const block::VolumeRecord volume, block::find_volume(call.api.node.volumes().catalog(), call.name));
    CO_TRY(revise_labels(volume.labels, body));
    // Before the splits, whose elections would delay the response.
    leader = co_await call.api.node.volumes().current_leader(call.name, call.cancel);
    CO_TRY(co_await call.api.node.volumes().widen(call.name, *width, call.client_context()));
  }
  const auto revise = [&body](ResourceLabels labels) { return revise_labels(std::move(labels), body); };
  if (body.contains("labels")) CO_TRY(co_await call.api.node.volumes().label(call.name, revise, call.client_context()));
  auto updated = describe_volume(call.api.node.volumes(), call.name);
  if (updated && leader) add_current_leader(*updated, *leader);
  co_return updated;
}

JsonTask show_volume(const Call& call) {
  block::VolumeManager& volumes = call.api.node.volumes();
  // A missing device hides how much there is, and nothing else of the volume.
  const auto mapped = co_await volumes.mapped_bytes(call.name, call.client_context());
  const auto leader = co_await volumes.current_leader(call.name, call.cancel);
  const block::Activities activities = co_await volumes.activity();
  CO_TRY(const block::VolumeRecord record, block::find_volume(volumes.catalog(), call.name));
  json volume = record_json(record, volumes);
  if (leader) add_current_leader(volume, *leader);
  if (mapped) volume["mapped_bytes"] = *mapped;
  volume["last_loss"] = volumes.last_loss(record);
  if (volume["may_have_lost"] == true) add_shared_losses(volume, volumes, record.id);
  const auto at = activities.volumes.find(record.id);
  volume["activity"] = describe(at == activities.volumes.end() ? block::Activity{} : at->second);
  if (activities.may_omit_hosts_of(record.id)) volume["connected_incomplete"] = true;
  json& connected = volume["connected"] = json::array();
  for (const auto& [target, number] : volumes.catalog().places_of(record.id))
    add_sessions(connected, activities.sessions, target, number);
  for (const block::DirectClient& client : volumes.direct_clients_of(record.id)) {
    connected.push_back({{"host", client.host},
                         {"address", client.socket},
                         {"target", ""},
                         {"gateway", 0},
                         {"protocol", "vhost-user"},
                         {"read_only", client.read_only}});
  }
  co_return volume;
}

JsonTask delete_volume(const Call& call) {
  CO_TRY(const auto with_snapshots, flag_parameter(call.request, "snapshots"));
  const std::string name = volume_name(call.api.node.volumes().catalog(), call.name);
  CO_TRY(co_await call.api.node.volumes().remove(call.name, with_snapshots, call.client_context()));
  co_return json{{"deleted", name}};
}

JsonTask resize_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"bytes", "shrink"}));
  CO_TRY(const auto bytes, size_member(body, "bytes", 0));
  CO_TRY(const auto shrink, flag_member(body, "shrink"));
  const std::string& name = call.name;
  const auto before = block::find_volume(call.api.node.volumes().catalog(), name);
  const uint64_t rounded = before ? in_whole_blocks(bytes, before->block_bytes) : bytes;
  CO_TRY(co_await call.api.node.volumes().resize(name, rounded, shrink, call.client_context()));
  co_return find_sized_volume(call.api.node.volumes(), name, bytes);
}

JsonTask rename_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"name"}));
  CO_TRY(const auto name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(co_await call.api.node.volumes().rename(call.name, name, call.client_context()));
  co_return describe_volume(call.api.node.volumes(), name);
}

JsonTask roll_back_volume(const Call& call) {
  CO_TRY(const auto body, parse_body(call.request, {"snapshot"}));
  CO_TRY(const auto snapshot, text_member(body, "snapshot", kMaxNameBytes));
  const std::string& name = call.name;
  CO_TRY(co_await call.api.node.volumes().roll_back(name, snapshot, call.client_context()));
  co_return describe_volume(call.api.node.volumes(), name);
}

JsonTask accept_loss_of_volume(const Call& call) {
  const std::string& name = call.name;
  const auto before = block::find_volume(call.api.node.volumes().catalog(), name);
  const bool had_no_loss = before && !call.api.node.volumes().may_have_lost(*before);
  json answer = json::object();
  if (before && !had_no_loss) add_shared_losses(answer, call.api.node.volumes(), before->id);
  CO_TRY(co_await call.api.node.volumes().accept_loss(name, call.client_context()));
  CO_TRY(const auto volume, block::find_volume(call.api.node.volumes().catalog(), name));
  answer.update(record_json(volume, call.api.node.volumes()));
  if (had_no_loss) answer["had_no_loss"] = true;
  // Corrupt pages are only reported. Zeroing one could undo a host's concurrent write, or destroy an intact copy on a
  // device that is away.
  auto suspects = co_await call.api.node.corrupt_chunks();
  CO_TRY(const auto ranges,
         co_await call.api.node.volumes().find_corrupt(std::move(suspects), volume.id, call.client_context()));
  add_corrupt_ranges(answer, ranges);
  co_return answer;
}

JsonTask list_snapshots(const Call& call) {
  CO_TRY(auto page, Page::parse(call.request, {"label", "volume"}, Page::OtherQuery::check));
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  CO_TRY(const auto only, volume_filter(call.request, page, catalog));
  for (const auto& [name, volume] : catalog.volumes) {
    if (only.value_or(volume.id) != volume.id || block::is_staged(volume)) continue;
    for (const auto* snapshot : catalog.snapshots_of(volume.id)) {
      // A space sorts before all characters of a name, and '@' does not.
      if (page.has_labels(snapshot->labels) && page.take(name + "@" + snapshot->name, name + " " + snapshot->name))
        page.add(record_json(name, *snapshot));
    }
  }
  co_return page.answer("snapshots");
}

JsonTask create_snapshots(const Call& call) {
  CO_TRY(const auto wanted, parse_new_snapshots(call.request));
  block::VolumeManager::NewSnapshot snapshot(wanted.name);
  snapshot.labels = wanted.labels;
  const auto created = co_await call.api.node.volumes().snapshot(wanted.volumes, snapshot, call.client_context());
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  call.found_existing = created.code() == Errc::already_exists && wanted.idempotent && has_snapshots(catalog, wanted);
  if (!created && !call.found_existing) co_return created.error();
  json list = json::array();
  for (const std::string& volume : wanted.volumes) {
    // One may have been removed since.
    if (const auto found = find_snapshot(catalog, {volume, wanted.name}))
      list.push_back(record_json(volume_name(catalog, volume), *found));
  }
  co_return json{{"snapshots", std::move(list)}};
}

JsonTask show_snapshot(const Call& call) {
  const block::Catalog& catalog = call.api.node.volumes().catalog();
  CO_TRY(const SnapshotName name, parse_snapshot(call.name));
  CO_TRY(const block::SnapshotRecord snapshot, find_snapshot(catalog, name));
  co_return record_json(volume_name(catalog, name.volume), snapshot);
}

JsonTask update_snapshot(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"labels"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give 'labels'");
  CO_TRY(const SnapshotName name, parse_snapshot(call.name));
  const auto revise = [&body](ResourceLabels labels) { return revise_labels(std::move(labels), body); };
  CO_TRY(co_await call.api.node.volumes().label_snapshot(name.volume, name.snapshot, revise, call.client_context()));
  co_return co_await show_snapshot(call);
}

JsonTask delete_snapshot(const Call& call) {
  CO_TRY(auto name, parse_snapshot(call.name));
  CO_TRY(co_await call.api.node.volumes().remove_snapshot(std::move(name.volume), std::move(name.snapshot),
                                                          call.client_context()));
  co_return json{{"deleted", call.name}};
}

}  // namespace

std::string volume_name(const block::Catalog& catalog, std::string_view name_or_id) {
  const auto volume = block::find_volume(catalog, name_or_id);
  return volume ? volume->name : std::string(name_or_id);
}

Result<std::optional<Id128>> volume_filter(const Request& request, const Page& page, const block::Catalog& catalog) {
  const std::string_view name = page.filter("volume").value_or("");
  if (name.empty()) return std::nullopt;
  TRY(check_volume_scope(*request.principal, name, catalog));
  TRY(const block::VolumeRecord volume, block::find_volume(catalog, name));
  return volume.id;
}

void add_corrupt_ranges(json& answer, const std::vector<block::CorruptRange>& ranges) {
  for (const block::CorruptRange& range : ranges) {
    answer["corrupt_ranges"].push_back(
        {{"volume", range.volume}, {"snapshot", range.snapshot}, {"offset", range.offset}, {"bytes", range.bytes}});
  }
}

std::vector<Route> volume_routes() {
  return {
      {"GET", "/v1/volumes", kAllRoles, &list_volumes, Input::page, Trait::volumes},
      {"POST", "/v1/volumes", kProvisioners, {&create_volume, 201}, Input::body, Trait::volumes},
      {"GET", "/v1/volumes/{}", kAllRoles, &show_volume, Input::none, Trait::volumes},
      {"DELETE", "/v1/volumes/{}", kProvisioners, &delete_volume, Input::query, Trait::volumes},
      {"POST", "/v1/volumes/{}/resize", kProvisioners, &resize_volume, Input::body, Trait::volumes},
      {"POST", "/v1/volumes/{}/rename", kProvisioners, &rename_volume, Input::body, Trait::volumes},
      {"POST", "/v1/volumes/{}/update", kProvisioners, &update_volume, Input::body, Trait::volumes},
      {"POST", "/v1/volumes/{}/rollback", kProvisioners, &roll_back_volume, Input::body, Trait::volumes},
      {"POST", "/v1/volumes/{}/accept-loss", kAdministrators, &accept_loss_of_volume, Input::none, Trait::volumes},
      {"GET", "/v1/snapshots", kAllRoles, &list_snapshots, Input::page, Trait::volumes},
      {"POST", "/v1/snapshots", kProvisioners, {&create_snapshots, 201}, Input::body, Trait::volumes},
      {"GET", "/v1/snapshots/{}", kAllRoles, &show_snapshot, Input::none, Trait::volumes},
      {"DELETE", "/v1/snapshots/{}", kProvisioners, &delete_snapshot, Input::none, Trait::volumes},
      {"POST", "/v1/snapshots/{}/update", kProvisioners, &update_snapshot, Input::body, Trait::volumes},
  };
}

}  // namespace cairn::admin
