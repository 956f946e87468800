#include "cli/cluster/device_hardware.h"

#include <fmt/format.h>

#include "base/units.h"
#include "cli/commands.h"

namespace cairn::cli {

std::string render_hardware(const nlohmann::json& devices, const Style& style) {
  Table table({"DEVICE", "TYPE", "MODEL", "SERIAL", "SMART", right("WEAR"), right("TEMP")});
  std::string notes;
  bool has_rows = false;
  for (const auto& device : devices) {
    const nlohmann::json& disk = part_of(device, "hardware");
    if (disk.empty()) continue;
    has_rows = true;
    const std::string node = text_of(device, "node");
    const std::string path = fmt::format("{}{}{}", node, node.empty() ? "" : ":", text_of(device, "path"));
    const std::string state = text_of(disk, "smart");
    const Tone tone = state == "ok"        ? Tone::good
                      : state == "unknown" ? Tone::faint
                      : state == "failing" ? Tone::bad
                                           : Tone::warning;
    const auto figure = [&disk](const char* name, const char* unit) {
      return disk.contains(name) ? fmt::format("{} {}", real_of(disk, name), unit) : "-";
    };
    table.add({{path, Tone::strong},
               text_or(disk, "media", "-"),
               text_or(disk, "model", "-"),
               text_or(disk, "serial", "-"),
               {is_set(disk, "standby") ? state + " (standby)" : state, tone},
               figure("wear_percent", "%"),
               figure("temperature_celsius", "°C")});
    for (const std::string& finding : texts_of(disk, "findings"))
      notes += style.line(tone, fmt::format("{}: {}", path, finding));
    if (const uint64_t unit = number_of(disk, "write_unit_bytes"); unit > 4 * kKiB)
      notes +=
          fmt::format("{} has a write unit of {}, which amplifies smaller writes\n", path, format_size_exact(unit));
  }
  return has_rows ? fmt::format("\n{}{}{}", table.render(style), notes.empty() ? "" : "\n", notes) : "";
}

}  // namespace cairn::cli
