// device list, add, drain, remove, check.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <memory>

#include "base/blocking_backoff.h"
#include "base/time.h"
#include "base/units.h"
#include "cli/cluster/device_hardware.h"
#include "cli/cluster/losses.h"
#include "cli/cluster/other_nodes.h"
#include "cli/cluster/salvage.h"
#include "cli/commands.h"
#include "cli/encryption/commands.h"
#include "cli/initiators.h"
#include "cli/input.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Duration kLook = milliseconds(500);

struct DeviceName {
  std::string device;
  std::string node;  // empty: the one that is asked
};

std::string time_text(double us) { return us <= 0 ? "-" : format_duration(microseconds(static_cast<int64_t>(us))); }

Tone tone_of(const std::string& state) {
  return state == "active" ? Tone::good : state == "draining" ? Tone::warning : Tone::bad;
}

// A relative path means something only if the node is on this machine. Otherwise the node refuses it.
std::string path_on_node(const Session& session, const std::string& path) {
  if (path.starts_with('/') || !is_on_this_machine(session.client.endpoint())) return path;
  std::error_code error;
  const auto absolute = std::filesystem::absolute(path, error);
  return error ? path : absolute.lexically_normal().string();
}

std::string progress_line(const json& device, uint64_t first_left) {
  const json& drain = part_of(device, "drain");
  const uint64_t left = number_of(drain, "left_bytes");
  const uint64_t done = first_left > left ? first_left - left : 0;
  std::string line = fmt::format("{}  {} groups, {} left", first_left == 0 ? bar(0, 1, 30) : bar(done, first_left, 30),
                                 number_of(device, "groups"), format_size(left));
  if (const uint64_t eta = number_of(drain, "eta_seconds"); eta > 0 && left > 0) {
    line += fmt::format(", {} to go", format_duration(seconds(static_cast<int64_t>(eta))));
  }
  return line;
}

// Empty for a self-contained device.
std::string store_note(const json& device, const Style& style) {
  const json& store = part_of(device, "store");
  const std::string location = text_of(store, "location");
  const std::string path = text_of(device, "path");
  if (const std::string problem = text_of(store, "problem"); !problem.empty()) {
    return style.line(Tone::warning, fmt::format("{}: {}", path, problem));
  }
  if (location != "moving") return "";
  const uint64_t total = number_of(store, "total_bytes");
  const uint64_t left = std::min(total, number_of(store, "left_bytes"));
  return fmt::format("{}  {}  its metadata is moving to the device, {} left\n", path,
                     bar(total - left, std::max<uint64_t>(total, 1), 30), format_size(left));
}

// A restart of another node or a slow disk blocks the audit of a dropped copy only briefly.
Duration grace_for_drain_problem(const json& drain) { return is_set(drain, "awaits_audit") ? seconds(30) : Duration(); }

// Until the device is empty. On a terminal with a bar, which goes to standard error, like everything that isn't the
// answer.
Printed follow_drain(const Session& session, const std::string& id, const std::string& path, const std::string& node) {
  const system::ProgressLine progress(!session.json);
  const SystemClock clock;
  Time blocked_since = Time::never();
  uint64_t first_left = 0;
  for (BlockingBackoff backoff({kLook}, BlockingBackoff::kForever);; backoff.wait()) {
    TRY(const auto device, find_device(session, id, node));
    const json& drain = part_of(device, "drain");
    first_left = std::max(first_left, number_of(drain, "left_bytes"));
    progress.show(progress_line(device, first_left));
    if (number_of(device, "groups") == 0) break;
    if (text_of(device, "state") == "active") {
      return Failure{Exit::error, "cancelled", fmt::format("draining {} was stopped", path)};
    }
    const std::string problem = text_of(drain, "problem");
    blocked_since = problem.empty() ? Time::never() : std::min(blocked_since, clock.now());
    if (!problem.empty() && clock.now() >= blocked_since + grace_for_drain_problem(drain)) {
      return Failure{Exit::error, "no_space", fmt::format("draining {} is stalled: {}", path, problem)};
    }
  }
  if (session.json) return json({{"id", id}, {"path", path}, {"drained", true}}).dump(2) + "\n";
  return fmt::format("{} is empty: cairn device remove {}\n", path, id.substr(0, 8));
}

Printed drain(const Session& session, const DeviceName& name, bool stop, bool wait) {
  TRY(const auto device, find_device(session, name.device, name.node));
  const std::string id = text_of(device, "id");
  const std::string path = text_of(device, "path");
  TRY(const auto answer, session.client.post("/v1/devices/" + id + "/drain", {{"stop", stop}}));
  if (!stop && wait) return follow_drain(session, id, path, text_of(device, "node"));
  if (session.json) return answer.dump(2) + "\n";
  return stop ? fmt::format("{} is in use again\n", path)
              : fmt::format("{} is being drained: cairn device list --all shows the progress\n", path);
}

std::string render_added(const json& answer, const Style& style) {
  std::string out = fmt::format("added device {} with {} shards; groups are being rebalanced to it\n",
                                text_of(answer, "id"), number_of(answer, "shards"));
  if (const std::string warning = text_of(answer, "warning"); !warning.empty()) {
    out += style.line(Tone::warning, "warning  " + warning);
  }
  return out;
}

std::string render_removed(const json& answer, const Style& style) {
  std::string out = is_set(answer, "blank") ? "removed; the device is blank now\n" : "removed\n";
  if (is_set(answer, "erasing")) {
    out += style(
        Tone::warning,
        "It holds secrets until the node has zeroed all of it. Leave it attached while cairn health reports that.\n");
  } else if (!is_set(answer, "erased")) {
    out += style(Tone::warning,
                 "It was not zeroed, and may still hold data and the cluster's secrets. Once cairn health reports no\n"
                 "problem, zero it with blkdiscard --zeroout, or destroy it. If you can't:\n  cairn cluster "
                 "rotate-keys --revoke-s3\n");
  }
  if (const uint64_t groups = number_of(answer, "lost_groups"); groups > 0) {
    out += style(Tone::warning,
                 fmt::format("{} groups were recreated empty: their objects are still listed, but reading them fails.\n"
                             "Volumes are affected too; cairn check lost names both\n"
                             "Check that recently revoked users, keys and tokens are still revoked.\n",
                             groups));
  }
  return out;
}

Printed remove_device(const Session& session, const DeviceName& name, bool lost) {
  TRY(const auto device, find_device(session, name.device, name.node));
  const std::string path = "/v1/devices/" + text_of(device, "id");
  if (lost) {
    TRY(announce_losses(session, path));
  } else if (number_of(device, "groups") > 0) {
    TRY(announce_last_copy(session, path));
  }
  return show(session, session.client.remove(path + (lost ? "?lost=true" : "")), &render_removed);
}

std::string device_path_on_node(const Session& session, const DeviceName& name) {
  return name.node.empty() ? path_on_node(session, name.device) : name.device;
}

Printed add_device(const Session& session, const DeviceName& name, bool format) {
  const std::string path = device_path_on_node(session, name);
  json body = {{"path", path}};
  if (format) {
    TRY(salvage_before_format(session, name.node, path));
    body["format"] = true;
  }
  const auto added = session.client.post(path_at(name.node, "/devices"), body);
  if (added || format || !added.error().is_because(Reason::former_device)) return show(session, added, &render_added);
  // Whoever adds a removed disk again expects its data back, and that destroys nothing.
  const auto salvaged = salvage_device(session, name.node, path);
  if (!salvaged) return salvaged.error().code == "unavailable" ? salvaged.error() : added.error();
  if (!session.json) fmt::print(stderr, "{}", render_salvage(*salvaged, session.style));
  const std::string content = fmt::format("{} still has the replicas and fragments from before its removal", path);
  if (!session.asks) {
    Failure refusal = added.error();
    refusal.message = fmt::format("{}; to erase and add it, run this again with --format", content);
    return refusal;
  }
  TRY(confirm(content + ". Erase and add it?"));
  return add_device(session, name, true);
}

Printed check(Session& session, const DeviceName& name) {
  TRY(const auto device, find_device(session, name.device, name.node));
  const auto answer = session.client.post("/v1/devices/" + text_of(device, "id") + "/check", json::object());
  if (answer && is_set(*answer, "faulty")) session.exit = Exit::error;
  return show(session, answer, &render_device_check);
}

}  // namespace

std::expected<json, Failure> find_device(const Session& session, const std::string& name, const std::string& node) {
  // An id may be that of any node's device. A path never is, since all nodes may have the same paths.
  if (node.empty() && name.size() >= 4 && name.find_first_not_of("0123456789abcdef") == std::string::npos) {
    if (auto device = device_by_id(session, name); !device || !device->is_null()) return device;
  }
  TRY(const auto answer, devices_of(session, node));
  const std::string path = node.empty() ? path_on_node(session, name) : name;
  const json* found = nullptr;
  for (const auto& device : list_of(answer, "devices")) {
    if (text_of(device, "path") == name || text_of(device, "path") == path) {
      // A new one may stand where a missing one was.
      if (found != nullptr) {
        return wrong_usage(fmt::format("the path {} matches two devices: specify one by its id, {} ({}) or {} ({})",
                                       name, text_of(*found, "id").substr(0, 8), text_of(*found, "state"),
                                       text_of(device, "id").substr(0, 8), text_of(device, "state")));
      }
      found = &device;
      continue;
    }
    if (name.size() < 4 || !text_of(device, "id").starts_with(name)) continue;
    if (found != nullptr) return wrong_usage(fmt::format("several device ids begin with '{}'", name));
    found = &device;
  }
  if (found != nullptr) return *found;
  return Failure{Exit::not_found, "not_found", fmt::format("no device '{}': cairn device list --all shows them", name)};
}

std::string render_devices(const json& answer, const Style& style) {
  Table table({"DEVICE", "ID", "STATE", "CLASS", right("SIZE"), "USED", right("METADATA"), right("GROUPS"),
               right("READ"), right("FLUSH")});
  std::string notes;
  const bool any_encrypted =
      std::ranges::any_of(list_of(answer, "devices"), [](const json& one) { return is_set(one, "encrypted"); });
  for (const auto& device : list_of(answer, "devices")) {
    const std::string state = text_of(device, "state");
    const std::string id = text_of(device, "id").substr(0, 8);
    const std::string node = text_of(device, "node");
    const std::string path = (node.empty() ? "" : node + ":") + text_or(device, "path", "?");
    if (state == "unknown") {
      std::vector<Table::Cell> row = {{path, Tone::strong}, {id, Tone::faint}, {state, Tone::bad}};
      row.resize(table.column_count(), Table::Cell("-"));
      table.add(std::move(row));
      notes += style.line(Tone::bad, fmt::format("device {}: {}", id, text_of(device, "health")));
      continue;
    }
    table.add({{path, Tone::strong},
               {id, Tone::faint},
               {state, tone_of(state)},
               text_or(device, "class", "-"),
               format_size(number_of(device, "size_bytes")),
               bar(number_of(device, "used_bytes"), number_of(device, "total_bytes"), 20),
               format_size(number_of(part_of(device, "store"), "used_bytes")),
               std::to_string(number_of(device, "groups")),
               time_text(real_of(device, "read_us")),
               time_text(real_of(device, "flush_us"))});
    const json& drain = part_of(device, "drain");
    if (number_of(device, "groups") > 0 && !drain.empty())
      notes += fmt::format("{}  {}\n", path, progress_line(device, 0));
    notes += store_note(device, style);
    if (any_encrypted && device.contains("encrypted") && !is_set(device, "encrypted"))
      notes += style.line(Tone::warning, path + " is not encrypted");
    if (state == "missing") {
      notes += style.line(Tone::bad, fmt::format("{} is missing: {}. It is used again when it returns; to replace it: "
                                                 "cairn device add PATH, then cairn device remove {}",
                                                 path, text_of(device, "health"), id));
    }
    if (state == "failed")
      notes += style.line(Tone::bad, fmt::format("{} has failed: {}", path, text_of(device, "health")));
    if (const auto slow = text_of(device, "slow"); !slow.empty()) {
      notes += style.line(Tone::warning, fmt::format("{} is slow: {}", path, slow));
    }
    if (const auto problem = text_of(drain, "problem"); !problem.empty()) {
      notes += style.line(Tone::bad, fmt::format("draining {} is stalled: {}", path, problem));
    }
  }
  return table.render(style) + (notes.empty() ? "" : "\n" + notes) + render_hardware(list_of(answer, "devices"), style);
}

std::string render_device_check(const json& answer, const Style& style) {
  std::string out =
      fmt::format("{}\nread           {}\nflushed write  {}\nslowest        {}\n",
                  style(Tone::strong, text_of(answer, "path")), time_text(real_of(answer, "read_us")),
                  time_text(real_of(answer, "flushed_write_us")), time_text(real_of(answer, "slowest_us")));
  for (const std::string& problem : texts_of(answer, "problems")) out += style.line(Tone::bad, "problem  " + problem);
  return out + (list_of(answer, "problems").empty() ? style.line(Tone::good, "no problems found") : "");
}

void add_device_commands(CLI::App& app, Action& chosen) {
  auto* device = add_noun(
      app, "device", "list, encrypt, add, drain, remove, salvage and check devices",
      "Examples:\n"
      "  cairn device add /dev/nvme1n1         add a device and rebalance groups to it\n"
      "  cairn device drain /dev/sda           move its data to the other devices, online\n"
      "  cairn device remove /dev/sda          remove a drained device; it is blank afterwards\n"
      "  cairn device remove /dev/sda --lost   remove a dead device that held the only copy of its data\n\n"
      "Specify a device by its id or a prefix of it, on any node. A path means a device of the node that you ask,\n"
      "or of --node.");

  auto* list = device->add_subcommand("list", "show each device: state, space, latency, model, SMART data");
  // Options are written by the parser after this function has returned, so their values live with the callbacks.
  const auto name = std::make_shared<DeviceName>();
  const auto all = std::make_shared<bool>(false);
  list->add_flag("--all", *all, "show the devices of all nodes")
      ->excludes(add_node_option(*list, name->node, "show those of another node"));
  on_command(list, chosen, [name, all](Session& s) {
    return show(s, *all ? all_devices(s) : devices_of(s, name->node), &render_devices);
  });

  const auto stop = std::make_shared<bool>(false);
  const auto no_wait = std::make_shared<bool>(false);
  const auto add_named = [&](const char* command, const char* help) {
    auto* sub = device->add_subcommand(command, help);
    sub->add_option("device", name->device, "the device's path, id or id prefix")->required()->type_name("DEVICE");
    add_node_option(*sub, name->node, "the node that has the device");
    return sub;
  };

  auto* add = device->add_subcommand("add", "format a blank block device or file and use it");
  add->add_option("path", name->device, "path on the node; a file that doesn't exist is created")
      ->required()
      ->type_name("PATH");
  add_node_option(*add, name->node, "add it to another node; the path must be absolute");
  const auto format = std::make_shared<bool>(false);
  add->add_flag("--format", *format, "erase it if it was removed from this cluster with its data");
  on_command(add, chosen, [name, format](Session& s) { return add_device(s, *name, *format); });

  add_device_encrypt_command(*device, chosen);

  auto* salvage = device->add_subcommand(
      "salvage", "take the fragments that coded pools lack back from a removed or corrupt device");
  salvage->add_option("path", name->device, "path on the node; with --node, also the id of a corrupt device")
      ->required()
      ->type_name("PATH");
  add_node_option(*salvage, name->node, "it is attached to another node; the path must be absolute");
  on_command(salvage, chosen, [name](Session& s) {
    return show(s, salvage_device(s, name->node, device_path_on_node(s, *name)), &render_salvage);
  });

  auto* drained = add_named("drain", "move all of a device's data to the other devices");
  drained->add_flag("--no-wait", *no_wait, "return at once; the drain continues, even after a restart");
  drained->add_flag("--stop", *stop, "stop the drain and use the device again");
  on_command(drained, chosen, [name, stop, no_wait](Session& s) { return drain(s, *name, *stop, !*no_wait); });

  const auto lost = std::make_shared<bool>(false);
  auto* removed = add_named("remove", "remove a drained or dead device");
  removed->add_flag("--lost", *lost, "remove it even though it holds unreadable data, which is lost permanently");
  on_command(removed, chosen, [name, lost](Session& s) { return remove_device(s, *name, *lost); });

  on_command(add_named("check", "verify a device's header, and measure the latency of reads and flushed writes"),
             chosen, [name](Session& s) { return check(s, *name); })
      ->footer("The exit code is 1 if it finds a problem other than latency.");
}

}  // namespace cairn::cli
