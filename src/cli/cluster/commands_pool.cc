// pool list, create, set, show, remove; node set; device set.
#include <fmt/format.h>

#include <memory>

#include "base/units.h"
#include "cli/cluster/pools.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

// What is unavailable although the pool's own groups serve, or "".
std::string blocker_of(const json& pool) {
  if (number_of(part_of(pool, "groups"), "unavailable") > 0) return "";
  const std::string blocker = text_of(pool, "blocked_by");
  return blocker == "system_group" ? "system group" : blocker;
}

Table::Cell pool_state(const json& pool) {
  const json& groups = part_of(pool, "groups");
  std::string text;
  for (const char* state : {"unavailable", "degraded", "misplaced"}) {
    const uint64_t count = number_of(groups, state);
    if (count > 0) text += fmt::format("{}{} {}", text.empty() ? "" : ", ", count, state);
  }
  if (const std::string blocker = blocker_of(pool); !blocker.empty())
    return {blocker + " unavailable" + (text.empty() ? "" : ", " + text), Tone::bad};
  if (text.empty()) return {"ok", Tone::good};
  return {text, number_of(groups, "unavailable") > 0 ? Tone::bad : Tone::warning};
}

// Empty for a replicated pool.
std::string code_text(const json& pool) {
  const json& erasure = part_of(pool, "erasure");
  return erasure.empty() ? "" : fmt::format("{}+{}", number_of(erasure, "data"), number_of(erasure, "parity"));
}

std::string failures_text(const json& pool) {
  const json& tolerance = part_of(pool, "tolerance");
  const uint64_t failures = number_of(tolerance, "failures");
  return fmt::format("{} {}{}", failures, text_of(tolerance, "domain"), failures == 1 ? "" : "s");
}

std::string pool_details(const json& pool) {
  std::string text;
  if (const json& erasure = part_of(pool, "erasure"); !erasure.empty()) {
    text += fmt::format("Indexes and small objects are in pool {}.\n", text_of(erasure, "index_pool"));
    if (const uint64_t most = number_of(erasure, "fragments_per_domain"); most > 1)
      text += fmt::format("A {} holds up to {} fragments of a stripe.\n", text_of(pool, "failure_domain"), most);
  }
  for (const std::string& name : texts_of(pool, "storage_classes"))
    text += fmt::format("It holds the objects of storage class {}.\n", name);
  if (is_set(pool, "default_for_buckets") && text_of(pool, "name") != "default")
    text += "New buckets use it unless they name another pool.\n";
  return text;
}

std::string render_pools(const json& answer, const Style& style) {
  Table table({"POOL", right("REPLICAS"), "DOMAIN", "CLASS", right("STORED"), right("AVAILABLE"), right("GROUPS"),
               "SURVIVES", "STATE"});
  for (const json& pool : list_of(answer, "pools")) {
    table.add({{text_of(pool, "name"), Tone::strong},
               code_text(pool).empty() ? std::to_string(number_of(pool, "replicas")) : code_text(pool),
               text_of(pool, "failure_domain"),
               text_or(pool, "class", "any"),
               format_size(number_of(pool, "stored_bytes")),
               format_size(number_of(pool, "available_bytes")),
               std::to_string(number_of(part_of(pool, "groups"), "total")),
               pool.contains("tolerance") ? failures_text(pool) : "-",
               pool_state(pool)});
  }
  return table.render(style);
}

std::string render_pool_row(const json& pool, const Style& style) {
  return render_pools({{"pools", json::array({pool})}}, style) + pool_details(pool) + warning_lines(pool, style);
}

std::string render_pool(const json& pool, const Style& style) {
  Table table({"DEVICE", "NODE", "CLASS", right("REPLICAS"), right("STORED")});
  for (const json& device : list_of(pool, "devices")) {
    table.add({text_of(device, "id").substr(0, 8), text_of(device, "node"), text_or(device, "class", "-"),
               std::to_string(number_of(device, "replicas")), format_size(number_of(device, "stored_bytes"))});
  }
  return render_pool_row(pool, style) + "\n" + table.render(style);
}

std::string render_changed_pool(const json& pool, const Style& style) {
  return render_pool_row(pool, style) + "\nReplicas move in the background. To wait for them: cairn health --wait 1h\n";
}

std::string render_node_labels(const json& node, const Style&) {
  return fmt::format("node {}: rack {}, zone {}\n", text_of(node, "name"), text_or(node, "rack", "not set"),
                     text_or(node, "zone", "not set"));
}

std::string render_device_class(const json& device, const Style&) {
  return fmt::format("device {}: class {}\n", text_of(device, "id").substr(0, 8), text_or(device, "class", "not set"));
}

// Posts the options to COLLECTION/NAME/update. `wanted` names them, for the case that none is given.
AdminClient::Answer post_update(const Session& session, const std::string& collection, const std::string& name,
                                const json& body, const char* wanted) {
  if (name.empty()) return wrong_usage("the name is empty");
  if (body.empty()) return wrong_usage(fmt::format("give {}", wanted));
  return session.client.post(fmt::format("/v1/{}/{}/update", collection, percent_encode(name)), body);
}

void add_rule_options(CLI::App& command, json& body) {
  add_member_number<uint64_t>(command, "--replicas", body, "replicas", "number of copies of the pool's data, 1 to 7");
  add_member_option(command, "--failure-domain", body, "failure_domain",
                    "device, node, rack or zone: each copy or fragment is in a different one")
      ->type_name("DOMAIN");
  add_member_option(command, "--class", body, "class", "use only devices of this class; any: all devices")
      ->type_name("CLASS");
  add_member_option(command, "--erasure", body, "erasure",
                    "for a new pool of objects: K data and M parity fragments in place of copies, such as 4+2")
      ->type_name("K+M");
  add_member_number<uint64_t>(
      command, "--fragments-per-domain", body, "fragments_per_domain",
      "how many fragments of a stripe may share a failure domain; at first the fewest that fit");
  const auto set_classes = [&body](std::vector<std::string> names) {
    std::erase(names, "");
    body["storage_classes"] = names;
  };
  command
      .add_option_function<std::vector<std::string>>(
          "--storage-class", set_classes,
          "all S3 storage classes whose objects it holds, such as STANDARD_IA,GLACIER; '': none")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->type_name("NAMES");
  add_member_flag(command, "--default-for-buckets", body, "default_for_buckets",
                  "use it for new buckets that name no pool, as those made over S3");
}

void add_label_commands(CLI::App& app, Action& chosen) {
  // The parser writes them after the commands have been added.
  const auto name = std::make_shared<std::string>();
  const auto body = std::make_shared<json>(json::object());
  auto* node = app.get_subcommand("node")->add_subcommand("set", "set a node's rack and zone");
  node->add_option("node", *name, "the node's name, id or address")->required();
  add_member_option(*node, "--rack", *body, "rack", "its rack; '' removes it")->type_name("NAME");
  add_member_option(*node, "--zone", *body, "zone", "its zone; '' removes it")->type_name("NAME");
  on_command(node, chosen, [name, body](Session& s) {
    return show(s, post_update(s, "nodes", *name, *body, "--rack, --zone or both"), &render_node_labels);
  });

  auto* device = app.get_subcommand("device")->add_subcommand("set", "set a device's class");
  device->add_option("device", *name, "the device's path, id or id prefix")->required()->type_name("DEVICE");
  add_member_option(*device, "--class", *body, "class", "a name for pools to select it by; '' removes it")
      ->type_name("CLASS");
  on_command(device, chosen, [name, body](Session& s) -> Printed {
    TRY(const auto found, find_device(s, *name));
    return show(s, post_update(s, "devices", text_of(found, "id"), *body, "--class"), &render_device_class);
  });
}

}  // namespace

std::string protection_text(const json& pool) {
  const uint64_t replicas = number_of(pool, "replicas");
  if (const std::string code = code_text(pool); !code.empty()) return "erasure code " + code;
  return fmt::format("{} {}", replicas, replicas == 1 ? "replica" : "replicas");
}

std::string tolerance_lines(const json& answer, const Style& style) {
  std::string out;
  for (const json& pool : list_of(answer, "pools")) {
    const json& tolerance = part_of(pool, "tolerance");
    if (tolerance.empty()) continue;
    const std::string blocker = blocker_of(pool);
    const std::string limit = blocker.empty() ? text_of(tolerance, "limited_by") : "";
    const std::string verdict =
        number_of(part_of(pool, "groups"), "unavailable") > 0 ? style(Tone::bad, "is partly unavailable")
        : !blocker.empty() ? style(Tone::bad, "is partly unavailable, because the " + blocker + " is")
        : number_of(tolerance, "failures") == 0 ? "survives no further failure"
                                                : "survives the failure of any " + failures_text(pool);
    out += fmt::format("pool {} ({}) {}{}\n", text_of(pool, "name"), protection_text(pool), verdict,
                       limit == "index"          ? ", limited by its index"
                       : limit == "system_group" ? ", limited by the names in pool default"
                                                 : "");
  }
  for (const std::string& advice : texts_of(answer, "advice")) out += style.line(Tone::warning, "advice   " + advice);
  return out;
}

void add_pool_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "pool", "/v1/pools", "the pool's name",
                  "manage pools: how many copies data has, and on which devices",
                  "Examples:\n"
                  "  cairn device set /dev/nvme1n1 --class nvme\n"
                  "  cairn pool create fast --class nvme\n"
                  "  cairn volume create db 100GiB --pool fast\n"
                  "  cairn pool set default --replicas 3 --failure-domain rack\n"
                  "  cairn pool create archive --erasure 4+2 --default-for-buckets");
  noun.add("list", "list the pools with their rules and space", noun.list(&render_pools));

  auto* create = noun.add_named("create", "create a pool", noun.create(&render_pool_row));
  add_rule_options(*create, noun.body());
  create->footer("Without options it has the default pool's replica count, on different nodes and any device.");

  auto* set = noun.add_named("set", "change a pool's rule while it is in use", [noun](Session& s) -> Printed {
    constexpr const char* kWanted =
        "--replicas, --failure-domain, --class, --fragments-per-domain, --storage-class or --default-for-buckets";
    if (number_of(noun.body(), "replicas") == 1) {
      TRY(scrub_before_last_copy(s, noun.name()));
    }
    return show(s, post_update(s, "pools", noun.name(), noun.body(), kWanted), &render_changed_pool);
  });
  add_rule_options(*set, noun.body());
  set->footer("A rule that can't be met is refused before anything moves.");

  noun.add_named("show", "show a pool, and the devices that hold its data", noun.get(&render_pool));
  noun.add_named("remove", "remove a pool that no bucket, volume or file system uses",
                 noun.remove(saying("removed pool {}", "deleted")));
  add_label_commands(app, chosen);
}

}  // namespace cairn::cli
