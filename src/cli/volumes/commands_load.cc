#include <fmt/format.h>

#include <initializer_list>
#include <utility>
#include <vector>

#include "base/units.h"
#include "cli/backup/options.h"
#include "cli/cluster/other_nodes.h"
#include "cli/commands.h"

namespace cairn::cli {
namespace {

// `point` selects from a series. The member's name tells its unit.
std::string load_figure(const json& object, const std::string& member, size_t point = 0) {
  const auto found = object.find(member);
  if (found == object.end()) return "-";
  const json& value = found->is_array() && point < found->size() ? found->at(point) : *found;
  if (!value.is_number()) return "-";
  if (member.contains("bytes")) return format_size(value.get<uint64_t>());
  if (member.ends_with("_us")) return format_duration(microseconds(value.get<int64_t>()));
  return fmt::format("{:.1f}", value.get<double>());
}

Table load_table(const char* first, std::initializer_list<const char*> figures) {
  std::vector<Table::Column> columns = {first};
  for (const char* title : figures) columns.push_back(right(title));
  return Table(std::move(columns));
}

std::vector<Table::Cell> traffic_row(std::string name, const json& traffic, size_t point) {
  std::vector<Table::Cell> row;
  row.emplace_back(std::move(name));
  for (const char* direction : {"read", "write"}) {
    for (const char* member : {"operations_per_second", "bytes_per_second", "latency_us"})
      row.emplace_back(load_figure(part_of(traffic, direction), member, point));
  }
  return row;
}

std::string render_load_history(const json& answer, const Style& style) {
  Table table = load_table("TIME", {"READS/S", "READ/S", "LATENCY", "WRITES/S", "WRITTEN/S", "LATENCY", "USED"});
  const json& used = list_of(answer, "used_bytes");
  for (size_t point = 0; point < used.size(); ++point) {
    if (used[point].is_null()) continue;
    const auto unix_s =
        static_cast<int64_t>(number_of(answer, "start_unix_s") + point * number_of(answer, "step_seconds"));
    auto row = traffic_row(fmt::format("{}:{:02}", local_time(seconds(unix_s).ns), unix_s % 60), answer, point);
    row.emplace_back(load_figure(answer, "used_bytes", point));
    table.add(std::move(row));
  }
  return table.render(style) + render_silent_nodes(answer, style);
}

std::string render_busiest_volumes(const json& answer, const Style& style) {
  Table table = load_table("VOLUME", {"READS/S", "READ/S", "LATENCY", "WRITES/S", "WRITTEN/S", "LATENCY"});
  for (const json& volume : list_of(answer, "volumes")) table.add(traffic_row(text_of(volume, "name"), volume, 0));
  return table.render_or("no volume is active\n", style);
}

std::string render_busiest_buckets(const json& answer, const Style& style) {
  if (list_of(answer, "buckets").empty()) return "no bucket is active\n" + render_silent_nodes(answer, style);
  Table table = load_table("BUCKET", {"REQUESTS/S", "RECEIVED/S", "SENT/S", "LATENCY"});
  for (const json& bucket : list_of(answer, "buckets")) {
    table.add({text_of(bucket, "name"), load_figure(bucket, "requests_per_second"),
               load_figure(bucket, "received_bytes_per_second"), load_figure(bucket, "sent_bytes_per_second"),
               load_figure(bucket, "latency_us")});
  }
  return table.render(style) + render_silent_nodes(answer, style);
}

std::string render_latency_parts(const json& answer, const Style& style) {
  Table table = load_table("KIND", {"REQUESTS/S", "RATE LIMIT", "QUEUE", "NETWORK", "REPLICATION", "DEVICE"});
  for (const char* direction : {"read", "write"}) {
    const json& rates = part_of(answer, direction);
    const json& parts = part_of(rates, "parts");
    table.add({std::string(direction), load_figure(rates, "operations_per_second"), load_figure(parts, "limit_us"),
               load_figure(parts, "queue_us"), load_figure(parts, "network_us"), load_figure(parts, "replication_us"),
               load_figure(parts, "device_us")});
  }
  return table.render(style) + render_silent_nodes(answer, style);
}

Printed show_load_history(Session& session, const json& given) {
  const std::string path =
      fmt::format("/v1/history?range={}&source={}", percent_encode(text_or(given, "range", "live")),
                  percent_encode(text_or(given, "source", "clients")));
  return show(session, session.client.get(path), &render_load_history);
}

Printed show_latency_parts(Session& session, json given) {
  return show(session, session.client.get(volume_path(take_member(given, "name")) + "/latency"), &render_latency_parts);
}

}  // namespace

void add_load_commands(CLI::App& app, Action& chosen) {
  auto* load = add_noun(app, "load", "show the cluster's traffic, and what causes it");
  const BodyOptions history(*load, chosen, "history", "show past traffic and space", &show_load_history);
  history.add("--range", "range", "RANGE", "live (5 minutes, the default), hour, day, month or year");
  history.add("--source", "source", "SOURCE", "clients (default), volumes, objects, files or devices");
  add_get_command(*load, chosen, "volumes", "measure for 2 seconds, and list the busiest volumes",
                  "/v1/activity/busiest-volumes", &render_busiest_volumes);
  add_get_command(*load, chosen, "buckets", "measure for 2 seconds, and list the busiest buckets",
                  "/v1/activity/busiest-buckets", &render_busiest_buckets);
  const BodyOptions latency(*app.get_subcommand("volume"), chosen, "latency",
                            "measure for 2 seconds, and split a volume's latency into its parts", &show_latency_parts);
  latency.add("name", "name", "NAME", "the volume")->required();
}

}  // namespace cairn::cli
