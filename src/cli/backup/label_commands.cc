// The verb "label". Lists, schedules and backups select by labels.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>

#include "base/utf8.h"
#include "cli/backup/fields.h"
#include "cli/backup/options.h"

namespace cairn::cli {
namespace {

std::string render_resource_labels(const json& resource, const Style& /*style*/) {
  const std::vector<std::string> pairs = label_pairs(resource);
  return pairs.empty() ? "no labels\n" : fmt::format("{}\n", fmt::join(pairs, "\n"));
}

Printed label_resource(Session& session, const char* collection, json body) {
  const std::string path = fmt::format("/v1/{}/{}", collection, percent_encode(take_member(body, "name")));
  json labels = body.value("labels", json::object());
  for (const json& name : list_of(body, "remove")) {
    const auto entry = labels.emplace(name.get<std::string>(), nullptr).first;
    if (!entry->is_null()) return wrong_usage("a label cannot be both set and removed");
  }
  for (const auto& [name, value] : labels.items()) {
    if (!is_utf8(name) || (value.is_string() && !is_utf8(value.get<std::string>())))
      return wrong_usage("a label is not text in UTF-8");
  }
  if (labels.empty()) return show(session, session.client.get(path), &render_resource_labels);
  return show(session, session.client.post(path + "/update", json{{"labels", labels}}), &render_resource_labels);
}

}  // namespace

void add_label_command(CLI::App& parent, Action& chosen, const char* collection) {
  const BodyOptions options(
      parent, chosen, "label", "show, set or remove labels",
      [collection](Session& session, json body) { return label_resource(session, collection, std::move(body)); });
  options.add("name", "name", "NAME", "what has the labels")->required();
  options.add("labels", "labels", "LABEL=VALUE", "set these labels; the others stay", BodyOptions::Type::pairs)
      ->expected(1, -1)
      ->allow_extra_args();
  options.add("--remove", "remove", "LABEL", "remove this label; may be repeated", BodyOptions::Type::list);
}

}  // namespace cairn::cli
