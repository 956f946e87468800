// volume salvage.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <vector>

#include "base/blocking_backoff.h"
#include "base/printable.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/confirm_plan.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

struct VolumeSalvageOptions {
  std::string name;
  std::string destination;
  std::vector<uint32_t> layers;
};

bool has_forgotten_layer(const json& plan) {
  return std::ranges::any_of(list_of(plan, "layers"), [](const json& layer) { return is_set(layer, "forgotten"); });
}

// Warns of each layer in use that lies directly above a forgotten one.
std::string render_hiding_layers(const json& plan) {
  std::string text;
  std::string lower_layers;
  bool is_above_forgotten = false;
  for (const json& layer : list_of(plan, "layers")) {
    if (is_above_forgotten && !is_set(layer, "forgotten")) {
      text += fmt::format(
          "Any chunk in layer {} or above hides its forgotten versions below, even if only a part of it was written.\n"
          "To get those, salvage with --layers {} --to NEW before you accept the loss.\n",
          number_of(layer, "number"), lower_layers);
    }
    is_above_forgotten = is_set(layer, "forgotten");
    lower_layers += fmt::format("{}{}", lower_layers.empty() ? "" : ",", number_of(layer, "number"));
  }
  return text;
}

std::string render_salvage_layers(const json& plan, const Style& style) {
  if (!has_forgotten_layer(plan)) return "there is no forgotten layer to salvage\n";
  Table table({right("LAYER"), right("CHUNKS"), "STATE"});
  for (const json& layer : list_of(plan, "layers")) {
    const bool is_forgotten = is_set(layer, "forgotten");
    const Table::Cell state = is_set(layer, "doubtful")
                                  ? Table::Cell("forgotten; may belong to a clone or its origin", Tone::warning)
                                  : Table::Cell(is_forgotten ? "forgotten" : "in use", Tone::good);
    table.add({std::to_string(number_of(layer, "number")),
               is_forgotten ? std::to_string(number_of(layer, "chunks")) : "-", state});
  }
  std::string text = table.render(style) + render_hiding_layers(plan);
  for (const std::string& name : texts_of(plan, "relatives")) text += fmt::format("related volume: {}\n", name);
  return text;
}

std::string render_salvaged_volume(const json& report, const Style& style) {
  std::string text = render_hiding_layers(report);
  for (const json& offset : list_of(report, "corrupt_offsets"))
    text += fmt::format("the copy has zeroes in place of the corrupt chunk at offset {}\n", offset.dump());
  return text + fmt::format("salvaged {0} chunks into volume {1}; to read it: cairn target attach TARGET {1}\n{2}\n",
                            number_of(report, "chunks"), text_of(report, "destination"),
                            style(Tone::warning,
                                  "Check it before you use it. It can mix older and newer data, and if the volume\n"
                                  "was ever cloned or is a clone, it can hold another user's data."));
}

// Repeats the step while layers are merged or the volume manager changes.
AdminClient::Answer post_salvage_step(const Session& session, const std::string& path, const json& body) {
  constexpr int kAttempts = 10;
  constexpr std::array kTransient{"busy", "unavailable", "timed_out", "closed", "stale_epoch"};
  BlockingBackoff backoff({seconds(1)}, BlockingBackoff::kForever);
  for (int attempt = 1;; ++attempt, backoff.wait()) {
    auto step = session.client.post(path, body);
    if (step || attempt == kAttempts || std::ranges::count(kTransient, step.error().code) == 0) return step;
  }
}

// Adds the results of all steps to `report`.
AdminClient::Answer run_salvage_steps(const Session& session, const std::string& path, json body, json report) {
  auto step = session.client.post(path, body);
  if (!step && step.error().code == "already_exists") step.error().message += "; name a new one with --to";
  if (!step) return step;
  const system::ProgressLine progress(!session.json);
  report["destination"] = body["destination"];
  report["corrupt_offsets"] = json::array();
  while (step->contains("position")) {
    body["position"] = step->at("position");
    step = post_salvage_step(session, path, body);
    if (!step) {
      step.error().message +=
          fmt::format("; volume {} is incomplete: remove it, and start again", text_of(body, "destination"));
      return step;
    }
    report["chunks"] = number_of(report, "chunks") + number_of(*step, "chunks");
    for (const json& offset : list_of(*step, "corrupt_offsets")) report["corrupt_offsets"].push_back(offset);
    progress.show(fmt::format("{} chunks cloned", number_of(report, "chunks")));
  }
  return report;
}

Printed salvage_volume(Session& session, const VolumeSalvageOptions& options) {
  const std::string path = volume_path(options.name) + "/salvage";
  const std::string destination = options.destination.empty() ? options.name + "-salvaged" : options.destination;
  json body = {{"layers", options.layers}};
  const auto plan = session.client.post(path, body);
  if (!plan || !has_forgotten_layer(*plan)) return show(session, plan, &render_salvage_layers);
  const std::string description = fmt::format(
      "{}\nThis creates the unattached volume {} of {}, with each chunk from the highest of these layers\n"
      "that has it. It does not change {}.",
      render_salvage_layers(*plan, session.style), printable(destination), format_size(number_of(*plan, "bytes")),
      options.name);
  if (const auto declined = confirm_plan(session, *plan, description, "Create it?")) return *declined;
  body["destination"] = destination;
  return show(session, run_salvage_steps(session, path, body, *plan), &render_salvaged_volume);
}

}  // namespace

void add_volume_salvage_command(CLI::App& volume, Action& chosen) {
  const auto options = std::make_shared<VolumeSalvageOptions>();
  auto* command = volume.add_subcommand("salvage", "after a loss, copy a volume together with its forgotten layers");
  command->add_option("name", options->name, "the volume's name")->required()->type_name("NAME");
  command->add_option("--to", options->destination, "the new volume (NAME-salvaged)")->type_name("NEW");
  command->add_option("--layers", options->layers, "use only these layers of the plan")
      ->delimiter(',')
      ->type_name("N,N");
  command->footer("Shows a plan first. NAME is not changed. Run this before cairn volume accept-loss.");
  on_command(command, chosen, [options](Session& s) { return salvage_volume(s, *options); });
}

}  // namespace cairn::cli
