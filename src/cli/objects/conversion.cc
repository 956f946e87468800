#include "cli/objects/conversion.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "base/units.h"
#include "cli/follow.h"
#include "cli/objects/object_settings.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Duration kConversionPause = milliseconds(500);

struct ConvertOptions {
  std::string name;
  json body = json::object();
  bool wait = false;
};

std::string conversion_text(const json& bucket) {
  const json& progress = part_of(bucket, "conversion");
  std::string text = fmt::format("moved {} versions, {}", number_of(progress, "moved_versions"),
                                 format_size(number_of(progress, "moved_bytes")));
  if (const uint64_t unreadable = number_of(progress, "unreadable_versions"); unreadable > 0)
    text +=
        fmt::format("; {} can't be read and stay where they are, see cairn check lost and the nodes' logs", unreadable);
  if (is_set(progress, "finished")) return "finished; " + text;
  const uint64_t visited = number_of(progress, "visited_versions");
  const uint64_t total = std::max({visited, number_of(part_of(bucket, "usage"), "versions"), uint64_t{1}});
  const std::string obstacle = text_of(progress, "obstacle");
  return fmt::format("{}  {}{}", bar(visited, total, 30), text, obstacle.empty() ? "" : "; waiting: " + obstacle);
}

std::string render_conversion(const json& bucket, const Style& style) {
  const std::string name = text_of(bucket, "name");
  const std::string out =
      is_set(part_of(bucket, "conversion"), "finished")
          ? fmt::format("bucket {} is in pool {}: {}\n", name, text_of(bucket, "pool"), conversion_text(bucket))
          : fmt::format("bucket {0} is moving to pool {1}, and stays in use; for the progress: cairn bucket show {0}\n",
                        name, text_of(bucket, "pool"));
  return out + warning_lines(bucket, style);
}

Printed convert_bucket(Session& session, const ConvertOptions& given) {
  const std::string path = "/v1/buckets/" + percent_encode(given.name);
  AdminClient::Answer answer = session.client.post(path + "/convert", given.body);
  const auto is_converting = [](const nlohmann::json& bucket) {
    return !is_set(part_of(bucket, "conversion"), "finished");
  };
  if (answer && given.wait && is_converting(*answer)) {
    const system::ProgressLine progress(!session.json);
    const auto bucket =
        follow_status(session.client, path, kConversionPause, session.client.get(path), [&](const nlohmann::json& now) {
          progress.show(conversion_text(now));
          return is_converting(now);
        });
    if (!bucket) return std::unexpected(bucket.error());
    (*answer)["pool"] = text_of(*bucket, "pool");
    (*answer)["conversion"] = part_of(*bucket, "conversion");
  }
  if (answer && number_of(part_of(*answer, "conversion"), "unreadable_versions") > 0) session.exit = Exit::error;
  return show(session, answer, &render_conversion);
}

}  // namespace

std::string conversion_line(const json& bucket) {
  return part_of(bucket, "conversion").empty() ? "" : labelled("conversion", conversion_text(bucket));
}

void add_convert_command(CLI::App& bucket, Action& chosen) {
  const auto given = std::make_shared<ConvertOptions>();
  auto* convert = bucket.add_subcommand("convert", "move a bucket's objects to another pool while it is in use");
  convert->add_option("name", given->name, "the bucket's name")->required()->type_name("NAME");
  add_member_option(*convert, "--pool", given->body, "pool", "its new pool; default: the one that it has")
      ->type_name("NAME");
  convert->add_flag("--wait", given->wait, "show the progress until all objects have moved");
  convert->footer(
      "New objects go to the pool at once. Objects of a storage class go to the pool that has that class now.\n"
      "They keep their ETags, times, versions and locks. The bucket's index stays in its first pool.");
  convert->callback([&chosen, given] { chosen = [given](Session& s) { return convert_bucket(s, *given); }; });
}

}  // namespace cairn::cli
