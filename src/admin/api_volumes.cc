// Volumes and their snapshots.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "admin/api_routes.h"
#include "admin/volume_figures.h"

namespace cairn::admin {

Error no_volume(std::string_view name) { return Error(Errc::not_found, fmt::format("there is no volume '{}'", name)); }

namespace {

using nlohmann::json;

json record_json(const block::VolumeRecord& volume, const block::VolumeManager& volumes) {
  json targets = json::array();
  for (const auto& [name, number] : volumes.catalog().places_of(volume.id)) {
    json place = names_of(volumes.catalog().targets.find(name)->second);
    place.update(numbers_of(number));
    targets.push_back(std::move(place));
  }
  return {{"id", volume.id.to_string()},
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
}

json record_json(const std::string& volume, const block::SnapshotRecord& snapshot) {
  return {{"volume", volume},
          {"name", snapshot.name},
          {"bytes", snapshot.bytes},
          {"created_unix_ns", snapshot.created_unix_ns}};
}

struct SnapshotName {
  std::string volume;
  std::string snapshot;
};

Result<SnapshotName> parse_snapshot(std::string_view text) {
  const size_t at = text.find('@');
  if (at == std::string_view::npos) {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not a snapshot name: use VOLUME@SNAPSHOT", text));
  }
  return SnapshotName{std::string(text.substr(0, at)), std::string(text.substr(at + 1))};
}

Result<block::VolumeManager::NewVolume> parse_new_volume(const Request& request) {
  TRY(const json body, parse_body(request, {"name", "bytes", "block_bytes", "source", "target", "pool"}));
  block::VolumeManager::NewVolume wanted;
  TRY(wanted.name, text_member(body, "name", kMaxNameBytes));
  TRY(wanted.pool, text_member(body, "pool", kMaxNameBytes));
  TRY(wanted.bytes, size_member(body, "bytes", 0));
  TRY(const uint64_t block_bytes, size_member(body, "block_bytes", wanted.block_bytes));
  wanted.block_bytes = static_cast<uint32_t>(std::min<uint64_t>(block_bytes, UINT32_MAX));
  TRY(const std::string source, text_member(body, "source", kMaxNameBytes));
  if (!source.empty()) {
    if (body.contains("block_bytes")) {
      return Error(Errc::invalid_argument, "a clone inherits the block size of its source: omit 'block_bytes'");
    }
    TRY(auto snapshot, parse_snapshot(source));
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

struct NewSnapshots {
  std::vector<std::string> volumes;
  std::string name;
};

Result<NewSnapshots> parse_new_snapshots(const Request& request) {
  TRY(const json body, parse_body(request, {"volumes", "name"}));
  NewSnapshots wanted;
  TRY(wanted.name, text_member(body, "name", kMaxNameBytes));
  const json volumes = body.value("volumes", json::array());
  const auto is_text = [](const json& name) { return name.is_string(); };
  if (!volumes.is_array() || !std::ranges::all_of(volumes, is_text)) {
    return Error(Errc::invalid_argument, "'volumes' must be a list of names");
  }
  wanted.volumes = volumes.get<std::vector<std::string>>();
  return wanted;
}

// As the catalog has it at this moment: somebody else may have removed it.
Result<json> find_volume(const block::VolumeManager& volumes, const std::string& name) {
  const auto volume = volumes.catalog().volumes.find(name);
  if (volume == volumes.catalog().volumes.end()) return no_volume(name);
  return record_json(volume->second, volumes);
}

// Sizes that can't be right are left for the manager to refuse.
uint64_t in_whole_blocks(uint64_t bytes, uint32_t block_bytes) {
  if (block_bytes == 0 || bytes > block::kMaxVolumeBytes) return bytes;
  return (bytes + block_bytes - 1) / block_bytes * block_bytes;
}

// The volume, and the size that was asked for if that was rounded up.
Result<json> find_sized_volume(const block::VolumeManager& volumes, const std::string& name, uint64_t requested) {
  TRY(json volume, find_volume(volumes, name));
  if (requested != 0 && volume["bytes"] != requested) volume["requested_bytes"] = requested;
  return volume;
}

Response respond(const Result<json>& found, int status = 200) {
  return found ? json_response(*found, status) : error_response(found.error());
}

}  // namespace

Task<Response> Api::list_volumes(const Call&) {
  const block::Catalog& catalog = context_.node.volumes().catalog();
  json list = json::array();
  for (const auto& [name, volume] : catalog.volumes) list.push_back(record_json(volume, context_.node.volumes()));
  co_return json_response({{"volumes", std::move(list)}});
}

Task<Response> Api::create_volume(const Call& call) {
  auto wanted = parse_new_volume(call.request);
  if (!wanted) co_return error_response(wanted.error());
  const std::string name = wanted->name;
  const uint64_t requested = wanted->bytes;
  if (wanted->source_volume.empty()) wanted->bytes = in_whole_blocks(requested, wanted->block_bytes);
  const auto created = co_await context_.node.volumes().create(*std::move(wanted), volume_context());
  if (!created) co_return error_response(created.error());
  co_return respond(find_sized_volume(context_.node.volumes(), name, requested), 201);
}

Task<Response> Api::show_volume(const Call& call) {
  const std::string name(call.argument);
  // A missing device hides how much there is, and nothing else of the volume.
  const auto mapped = co_await context_.node.volumes().mapped_bytes(name, volume_context());
  const block::Activities activities = co_await context_.node.volumes().activity();
  const block::Catalog& catalog = context_.node.volumes().catalog();
  auto volume = find_volume(context_.node.volumes(), name);
  if (volume && mapped) (*volume)["mapped_bytes"] = *mapped;
  if (volume) {
    const Id128 id = catalog.volumes.find(name)->second.id;
    const auto at = activities.volumes.find(id);
    (*volume)["activity"] = describe(at == activities.volumes.end() ? block::Activity{} : at->second);
    json& connected = (*volume)["connected"] = json::array();
    for (const auto& [target, number] : catalog.places_of(id))
      add_sessions(connected, activities.sessions, target, number);
    for (const block::DirectClient& client : context_.node.volumes().direct_clients_of(id)) {
      connected.push_back({{"host", client.host},
                           {"address", client.socket},
                           {"target", ""},
                           {"gateway", 0},
                           {"protocol", "vhost-user"},
                           {"read_only", client.read_only}});
    }
  }
  co_return respond(volume);
}

Task<Response> Api::delete_volume(const Call& call) {
  const auto with_snapshots = flag_parameter(call.request, "snapshots");
  if (!with_snapshots) co_return error_response(with_snapshots.error());
  const std::string name(call.argument);
  const auto removed = co_await context_.node.volumes().remove(name, *with_snapshots, volume_context());
  if (!removed) co_return error_response(removed.error());
  co_return json_response({{"deleted", name}});
}

Task<Response> Api::resize_volume(const Call& call) {
  const auto body = parse_body(call.request, {"bytes", "shrink"});
  if (!body) co_return error_response(body.error());
  const auto bytes = size_member(*body, "bytes", 0);
  if (!bytes) co_return error_response(bytes.error());
  const auto shrink = flag_member(*body, "shrink");
  if (!shrink) co_return error_response(shrink.error());
  const std::string name(call.argument);
  const auto& all = context_.node.volumes().catalog().volumes;
  const auto before = all.find(name);
  const uint64_t rounded = before == all.end() ? *bytes : in_whole_blocks(*bytes, before->second.block_bytes);
  const auto resized = co_await context_.node.volumes().resize(name, rounded, *shrink, volume_context());
  if (!resized) co_return error_response(resized.error());
  co_return respond(find_sized_volume(context_.node.volumes(), name, *bytes));
}

Task<Response> Api::rename_volume(const Call& call) {
  const auto body = parse_body(call.request, {"name"});
  if (!body) co_return error_response(body.error());
  const auto name = text_member(*body, "name", kMaxNameBytes);
  if (!name) co_return error_response(name.error());
  const auto renamed = co_await context_.node.volumes().rename(std::string(call.argument), *name, volume_context());
  if (!renamed) co_return error_response(renamed.error());
  co_return respond(find_volume(context_.node.volumes(), *name));
}

Task<Response> Api::roll_back_volume(const Call& call) {
  const auto body = parse_body(call.request, {"snapshot"});
  if (!body) co_return error_response(body.error());
  const auto snapshot = text_member(*body, "snapshot", kMaxNameBytes);
  if (!snapshot) co_return error_response(snapshot.error());
  const std::string name(call.argument);
  const auto done = co_await context_.node.volumes().roll_back(name, *snapshot, volume_context());
  if (!done) co_return error_response(done.error());
  co_return respond(find_volume(context_.node.volumes(), name));
}

Task<Response> Api::accept_loss_of_volume(const Call& call) {
  const std::string name(call.argument);
  const auto done = co_await context_.node.volumes().accept_loss(name, volume_context());
  if (!done) co_return error_response(done.error());
  co_return respond(find_volume(context_.node.volumes(), name));
}

Task<Response> Api::list_snapshots(const Call& call) {
  const auto only = text_parameter(call.request, "volume");
  if (!only) co_return error_response(only.error());
  const block::Catalog& catalog = context_.node.volumes().catalog();
  if (!only->empty() && !catalog.volumes.contains(*only)) co_return error_response(no_volume(*only));
  json list = json::array();
  for (const auto& [name, volume] : catalog.volumes) {
    if (!only->empty() && name != *only) continue;
    for (const auto* snapshot : catalog.snapshots_of(volume.id)) list.push_back(record_json(name, *snapshot));
  }
  co_return json_response({{"snapshots", std::move(list)}});
}

Task<Response> Api::create_snapshots(const Call& call) {
  const auto wanted = parse_new_snapshots(call.request);
  if (!wanted) co_return error_response(wanted.error());
  const auto created = co_await context_.node.volumes().snapshot(wanted->volumes, wanted->name, volume_context());
  if (!created) co_return error_response(created.error());
  const block::Catalog& catalog = context_.node.volumes().catalog();
  json list = json::array();
  for (const std::string& name : wanted->volumes) {
    const auto volume = catalog.volumes.find(name);
    if (volume == catalog.volumes.end()) continue;  // removed since
    const auto snapshot = catalog.snapshots.find({volume->second.id, wanted->name});
    if (snapshot != catalog.snapshots.end()) list.push_back(record_json(name, snapshot->second));
  }
  co_return json_response({{"snapshots", std::move(list)}}, 201);
}

Task<Response> Api::delete_snapshot(const Call& call) {
  auto name = parse_snapshot(call.argument);
  if (!name) co_return error_response(name.error());
  const auto removed = co_await context_.node.volumes().remove_snapshot(std::move(name->volume),
                                                                        std::move(name->snapshot), volume_context());
  if (!removed) co_return error_response(removed.error());
  co_return json_response({{"deleted", call.argument}});
}

}  // namespace cairn::admin
