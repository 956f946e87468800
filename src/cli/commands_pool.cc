// pool list, create, set, show, remove; node set; device set.
#include <fmt/format.h>

#include <memory>

#include "base/printable.h"
#include "base/units.h"
#include "cli/pools.h"

namespace cairn::cli {
namespace {

using nlohmann::json;

// What the parser writes after the commands have been added.
struct PoolOptions {
  std::string name;
  json body = json::object();
};
using PoolOptionsPtr = std::shared_ptr<PoolOptions>;

Table::Cell pool_state(const json& pool) {
  const json& groups = part_of(pool, "groups");
  std::string text;
  for (const char* state : {"unavailable", "degraded", "misplaced"}) {
    const uint64_t count = number_of(groups, state);
    if (count > 0) text += fmt::format("{}{} {}", text.empty() ? "" : ", ", count, state);
  }
  if (text.empty()) return {"ok", Tone::good};
  return {text, number_of(groups, "unavailable") > 0 ? Tone::bad : Tone::warning};
}

std::string render_pools(const json& answer, const Style& style) {
  constexpr auto kRight = Table::Align::right;
  Table table({{"POOL"},
               {"REPLICAS", kRight},
               {"DOMAIN"},
               {"CLASS"},
               {"STORED", kRight},
               {"AVAILABLE", kRight},
               {"GROUPS", kRight},
               {"STATE"}});
  for (const json& pool : list_of(answer, "pools")) {
    table.add({{text_of(pool, "name"), Tone::strong},
               std::to_string(number_of(pool, "replicas")),
               text_of(pool, "failure_domain"),
               text_or(pool, "class", "any"),
               format_size(number_of(pool, "stored_bytes")),
               format_size(number_of(pool, "available_bytes")),
               std::to_string(number_of(part_of(pool, "groups"), "total")),
               pool_state(pool)});
  }
  return table.render(style);
}

std::string render_pool_row(const json& pool, const Style& style) {
  std::string text = render_pools({{"pools", json::array({pool})}}, style);
  for (const json& warning : list_of(pool, "warnings")) {
    if (warning.is_string()) text += style(Tone::warning, "warning  " + printable(warning.get<std::string>())) + "\n";
  }
  return text;
}

std::string render_pool(const json& pool, const Style& style) {
  constexpr auto kRight = Table::Align::right;
  Table table({{"DEVICE"}, {"NODE"}, {"CLASS"}, {"REPLICAS", kRight}, {"STORED", kRight}});
  for (const json& device : list_of(pool, "devices")) {
    table.add({text_of(device, "id").substr(0, 8), text_of(device, "node"), text_or(device, "class", "-"),
               std::to_string(number_of(device, "replicas")), format_size(number_of(device, "stored_bytes"))});
  }
  return render_pool_row(pool, style) + "\n" + table.render(style);
}

std::string render_changed_pool(const json& pool, const Style& style) {
  return render_pool_row(pool, style) + "\nReplicas move in the background. To wait for them: cairn health --wait 1h\n";
}

std::string render_removed_pool(const json& answer, const Style&) {
  return fmt::format("removed pool {}\n", text_of(answer, "deleted"));
}

std::string render_node_labels(const json& node, const Style&) {
  return fmt::format("node {}: rack {}, zone {}\n", text_of(node, "name"), text_or(node, "rack", "not set"),
                     text_or(node, "zone", "not set"));
}

std::string render_device_class(const json& device, const Style&) {
  return fmt::format("device {}: class {}\n", text_of(device, "id").substr(0, 8), text_or(device, "class", "not set"));
}

// Posts the options to COLLECTION/NAME/update. `wanted` names them, for the case that none is given.
AdminClient::Answer post_update(const Session& session, const std::string& collection, const PoolOptions& given,
                                const char* wanted) {
  if (given.name.empty()) return std::unexpected(Failure{Exit::usage, "invalid_argument", "the name is empty"});
  if (given.body.empty())
    return std::unexpected(Failure{Exit::usage, "invalid_argument", fmt::format("give {}", wanted)});
  return session.client.post(fmt::format("/v1/{}/{}/update", collection, percent_encode(given.name)), given.body);
}

void add_rule_options(CLI::App& command, PoolOptions& given) {
  command.add_option("name", given.name, "the pool's name")->required()->type_name("NAME");
  command
      .add_option_function<uint64_t>(
          "--replicas", [&given](const uint64_t& count) { given.body["replicas"] = count; },
          "number of copies of the pool's data, 1 to 7")
      ->type_name("N");
  add_member_option(command, "--failure-domain", given.body, "failure_domain",
                    "node, rack or zone: each copy is in a different one")
      ->type_name("DOMAIN");
  add_member_option(command, "--class", given.body, "class", "use only devices of this class; any: all devices")
      ->type_name("CLASS");
}

void add_label_commands(CLI::App& app, Action& chosen, const PoolOptionsPtr& given) {
  auto* node = app.get_subcommand("node")->add_subcommand("set", "set a node's rack and zone");
  node->add_option("node", given->name, "the node's name, id or address")->required();
  add_member_option(*node, "--rack", given->body, "rack", "its rack; '' removes it")->type_name("NAME");
  add_member_option(*node, "--zone", given->body, "zone", "its zone; '' removes it")->type_name("NAME");
  node->callback([&chosen, given] {
    chosen = [given](Session& s) {
      return show(s, post_update(s, "nodes", *given, "--rack, --zone or both"), &render_node_labels);
    };
  });

  auto* device = app.get_subcommand("device")->add_subcommand("set", "set a device's class");
  device->add_option("device", given->name, "the device's path, id or id prefix")->required()->type_name("DEVICE");
  add_member_option(*device, "--class", given->body, "class", "a name for pools to select it by; '' removes it")
      ->type_name("CLASS");
  device->callback([&chosen, given] {
    chosen = [given](Session& s) -> std::expected<std::string, Failure> {
      const auto found = find_device(s, given->name);
      if (!found) return std::unexpected(found.error());
      return show(s, post_update(s, "devices", {text_of(*found, "id"), given->body}, "--class"), &render_device_class);
    };
  });
}

}  // namespace

void add_pool_commands(CLI::App& app, Action& chosen) {
  const auto given = std::make_shared<PoolOptions>();
  auto* pool = app.add_subcommand("pool", "manage pools: how many copies data has, and on which devices");
  pool->require_subcommand(1);
  pool->footer(
      "Examples:\n"
      "  cairn device set /dev/nvme1n1 --class nvme\n"
      "  cairn pool create fast --class nvme\n"
      "  cairn volume create db 100GiB --pool fast\n"
      "  cairn pool set default --replicas 3 --failure-domain rack");
  pool->add_subcommand("list", "list the pools with their rules and space")->callback([&chosen] {
    chosen = [](Session& s) { return show(s, s.client.get("/v1/pools"), &render_pools); };
  });

  auto* create = pool->add_subcommand("create", "create a pool");
  add_rule_options(*create, *given);
  create->footer("Without options it has the default pool's replica count, on different nodes and any device.");
  create->callback([&chosen, given] {
    given->body["name"] = given->name;
    chosen = [given](Session& s) { return show(s, s.client.post("/v1/pools", given->body), &render_pool_row); };
  });

  auto* set = pool->add_subcommand("set", "change a pool's rule while it is in use");
  add_rule_options(*set, *given);
  set->footer("A rule that can't be met is refused before anything moves.");
  set->callback([&chosen, given] {
    chosen = [given](Session& s) {
      return show(s, post_update(s, "pools", *given, "--replicas, --failure-domain or --class"), &render_changed_pool);
    };
  });

  auto* shown = pool->add_subcommand("show", "show a pool, and the devices that hold its data");
  shown->add_option("name", given->name, "the pool's name")->required()->type_name("NAME");
  shown->callback([&chosen, given] {
    chosen = [given](Session& s) {
      return show(s, s.client.get("/v1/pools/" + percent_encode(given->name)), &render_pool);
    };
  });
  auto* remove = pool->add_subcommand("remove", "remove a pool that no bucket, volume or file system uses");
  remove->add_option("name", given->name, "the pool's name")->required()->type_name("NAME");
  remove->callback([&chosen, given] {
    chosen = [given](Session& s) {
      return show(s, s.client.remove("/v1/pools/" + percent_encode(given->name)), &render_removed_pool);
    };
  });
  add_label_commands(app, chosen, given);
}

}  // namespace cairn::cli
