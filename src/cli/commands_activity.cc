// volume stats, volume limit.
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <tuple>

#include "base/blocking_backoff.h"
#include "base/units.h"
#include "cli/commands.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr const char* kPath = "/v1/activity/volumes";

// Counters begin anew when the node does.
uint64_t grown(const json& before, const json& after, const char* name) {
  const uint64_t now = number_of(after, name);
  const uint64_t then = number_of(before, name);
  return now >= then ? now - then : now;
}

uint64_t operations_below(const json& counts, uint64_t bound_us) {
  for (const auto& one : list_of(counts, "durations")) {
    if (number_of(one, "below_us") == bound_us) return number_of(one, "operations");
  }
  return 0;
}

// The bound below which 99 of 100 operations were.
uint64_t slowest_of_most(const json& before, const json& after, uint64_t operations) {
  uint64_t seen = 0;
  for (const auto& one : list_of(after, "durations")) {
    const uint64_t bound = number_of(one, "below_us");
    const uint64_t now = number_of(one, "operations");
    const uint64_t then = operations_below(before, bound);
    seen += now >= then ? now - then : now;
    if (seen * 100 >= operations * 99) return bound;
  }
  return 0;
}

json rates_of(const json& before, const json& after, double seconds) {
  const uint64_t operations = grown(before, after, "operations");
  const auto per_second = [seconds](uint64_t count) { return static_cast<double>(count) / seconds; };
  return {{"operations_per_second", per_second(operations)},
          {"bytes_per_second", per_second(grown(before, after, "bytes"))},
          {"errors", grown(before, after, "errors")},
          {"mean_us", operations == 0 ? 0 : grown(before, after, "total_us") / operations},
          {"p99_us", operations == 0 ? 0 : slowest_of_most(before, after, operations)}};
}

std::string time_of(const json& rates, const char* name) {
  const uint64_t us = number_of(rates, name);
  return us == 0 ? "-" : format_duration(microseconds(static_cast<int64_t>(us)));
}

struct Watch {
  std::string volume;
  bool forever = false;
  std::string interval = "1s";
};

Printed watch(const Session& session, const Watch& wanted) {
  const std::string path =
      wanted.volume.empty() ? kPath : fmt::format("{}?volume={}", kPath, percent_encode(wanted.volume));
  TRY(const auto interval, option_value("--interval", parse_duration(wanted.interval)));
  if (interval < milliseconds(100) || interval > seconds(3600)) {
    return wrong_usage("--interval: it must be from 100ms to 1h");
  }
  TRY(json before, session.client.get(path));
  for (BlockingBackoff ticks({interval}, BlockingBackoff::kForever); ticks.wait();) {
    TRY(json after, session.client.get(path));
    const json rates = rates_between(before, after);
    const std::string text =
        session.json ? rates.dump(wanted.forever ? -1 : 2) + "\n" : render_rates(rates, session.style);
    if (!wanted.forever) return text;
    // A screen that stays where it is; a line after the other for whoever reads it from a pipe.
    const bool screen = !session.json && system::is_terminal(stdout);
    fmt::print("{}{}", screen ? "\x1b[H\x1b[J" : "", text);
    if (std::fflush(stdout) != 0) break;  // nobody reads it any more
    before = std::move(after);
  }
  return "";
}

struct Limits {
  std::string volume;
  std::string iops;
  std::string burst_iops;
  std::string bandwidth;
  std::string burst_bandwidth;
  bool none = false;
};

Printed limit(const Session& session, const Limits& wanted) {
  json body = json::object();
  for (const auto& [option, member, text, parse] :
       {std::tuple("--iops", "iops", &wanted.iops, &parse_count),
        std::tuple("--burst-iops", "burst_iops", &wanted.burst_iops, &parse_count),
        std::tuple("--bandwidth", "bytes_per_second", &wanted.bandwidth, &parse_rate),
        std::tuple("--burst-bandwidth", "burst_bytes_per_second", &wanted.burst_bandwidth, &parse_rate)}) {
    if (text->empty() && !wanted.none) continue;
    TRY(const auto value, option_value(option, parse(wanted.none || *text == "none" ? "0" : *text)));
    body[member] = value;
  }
  if (body.empty()) {
    return wrong_usage(
        fmt::format("no limit given. For example: cairn volume limit {} --iops 5000 "
                    "--bandwidth 200MiB; --none removes all limits",
                    wanted.volume));
  }
  const auto answer = session.client.post(volume_path(wanted.volume) + "/limit", body);
  return show(session, answer, [](const json& volume, const Style&) {
    const std::string limits = limits_of(volume);
    return limits.empty() ? fmt::format("{} has no limits\n", text_of(volume, "name"))
                          : fmt::format("{} is limited to {}\n", text_of(volume, "name"), limits);
  });
}

}  // namespace

json rates_between(const json& before, const json& after) {
  const double seconds = std::max(static_cast<double>(grown(before, after, "time_us")) / 1e6, 1e-3);
  json volumes = json::array();
  for (const auto& now : list_of(after, "volumes")) {
    const std::string name = text_of(now, "name");
    json then;
    for (const auto& one : list_of(before, "volumes")) {
      if (text_of(one, "name") == name) then = one;
    }
    json rates = {{"name", name},
                  {"limit_wait_us_per_second", static_cast<double>(grown(then, now, "limit_waited_us")) / seconds}};
    for (const char* operation : {"read", "write", "discard"}) {
      rates[operation] = rates_of(part_of(then, operation), part_of(now, operation), seconds);
    }
    volumes.push_back(std::move(rates));
  }
  return {{"seconds", seconds}, {"volumes", std::move(volumes)}};
}

std::string render_rates(const json& rates, const Style& style) {
  if (list_of(rates, "volumes").empty()) return "no volume has had I/O since the node started\n";
  Table table({"VOLUME", right("READS/S"), right("READ/S"), right("MEAN"), right("99 %"), right("WRITES/S"),
               right("WRITTEN/S"), right("MEAN"), right("99 %"), right("ERRORS"), "LIMITED"});
  for (const auto& volume : list_of(rates, "volumes")) {
    std::vector<Table::Cell> row = {{text_of(volume, "name"), Tone::strong}};
    uint64_t errors = 0;
    for (const char* operation : {"read", "write", "discard"}) {
      const json& one = part_of(volume, operation);
      errors += number_of(one, "errors");
      if (std::string_view(operation) == "discard") continue;
      row.emplace_back(fmt::format("{:.0f}", real_of(one, "operations_per_second")));
      row.emplace_back(format_size(static_cast<uint64_t>(real_of(one, "bytes_per_second"))));
      row.emplace_back(time_of(one, "mean_us"));
      row.emplace_back(time_of(one, "p99_us"));
    }
    row.emplace_back(std::to_string(errors), errors > 0 ? Tone::bad : Tone::plain);
    row.emplace_back(real_of(volume, "limit_wait_us_per_second") > 0 ? "yes" : "");
    table.add(std::move(row));
  }
  return table.render(style);
}

std::string limits_of(const json& volume) {
  const json& limits = part_of(volume, "limits");
  std::string out;
  if (const uint64_t iops = number_of(limits, "iops"); iops > 0) {
    out = fmt::format("{} operations/s", iops);
    if (const uint64_t burst = number_of(limits, "burst_iops"); burst > iops) {
      out += fmt::format(" (burst {})", burst);
    }
  }
  if (const uint64_t bytes = number_of(limits, "bytes_per_second"); bytes > 0) {
    out += fmt::format("{}{}/s", out.empty() ? "" : ", ", format_size(bytes));
    if (const uint64_t burst = number_of(limits, "burst_bytes_per_second"); burst > bytes) {
      out += fmt::format(" (burst {})", format_size(burst));
    }
  }
  return out;
}

void add_activity_commands(CLI::App& volume, Action& chosen) {
  const auto watched = std::make_shared<Watch>();
  auto* stats = volume.add_subcommand("stats", "show the current IOPS, throughput and latency of volumes");
  stats->add_option("name", watched->volume, "show only this volume; default: all volumes that have had I/O")
      ->type_name("NAME");
  stats->add_flag("--watch", watched->forever, "repeat until interrupted");
  stats->add_option("--interval", watched->interval, "sampling interval (1s)")->type_name("TIME");
  on_command(stats, chosen, [watched](Session& s) { return watch(s, *watched); });

  const auto limits = std::make_shared<Limits>();
  auto* limited = volume.add_subcommand("limit", "limit a volume's IOPS and bandwidth, summed over all hosts");
  limited->add_option("name", limits->volume, "the volume's name")->required()->type_name("NAME");
  auto* none = limited->add_flag("--none", limits->none, "remove all limits");
  limited->add_option("--iops", limits->iops, "operations per second")->type_name("N")->excludes(none);
  limited
      ->add_option("--burst-iops", limits->burst_iops,
                   "operations allowed in a one-second burst, after a period below the limit")
      ->type_name("N")
      ->excludes(none);
  limited->add_option("--bandwidth", limits->bandwidth, "bytes per second, reads plus writes, such as 200MiB")
      ->type_name("SIZE")
      ->excludes(none);
  limited
      ->add_option("--burst-bandwidth", limits->burst_bandwidth,
                   "bytes allowed in a one-second burst, after a period below the limit")
      ->type_name("SIZE")
      ->excludes(none);
  limited->footer(
      "Limits that are not given stay as they are; 0 removes one. Requests over a limit are delayed; they don't "
      "fail.\n\n"
      "Examples:\n"
      "  cairn volume limit vm1 --iops 5000 --burst-iops 10000 --bandwidth 200MiB\n"
      "  cairn volume limit vm1 --none");
  on_command(limited, chosen, [limits](Session& s) { return limit(s, *limits); });
}

}  // namespace cairn::cli
