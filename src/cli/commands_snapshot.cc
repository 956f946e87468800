// snapshot create, list, remove, rollback.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/units.h"
#include "cli/commands.h"
#include "cli/noun.h"
#include "cli/volumes/connected_hosts.h"

namespace cairn::cli {
namespace {

// "data,log@monday".
struct Snapshots {
  std::vector<std::string> volumes;  // at least one, and none twice
  std::string name;
};

std::expected<Snapshots, Failure> parse_snapshots(const std::string& text) {
  const size_t at = text.find('@');
  if (at == std::string::npos)
    return wrong_usage(fmt::format("'{0}' is not a snapshot name: use VOLUME@SNAPSHOT, for example {0}@monday", text));
  Snapshots named{.volumes = {}, .name = text.substr(at + 1)};
  for (size_t begin = 0; begin < at;) {
    const size_t end = std::min(text.find(',', begin), at);
    std::string volume = text.substr(begin, end - begin);
    if (std::ranges::count(named.volumes, volume) > 0)
      return wrong_usage(fmt::format("volume '{}' is named twice", volume));
    if (!volume.empty()) named.volumes.push_back(std::move(volume));
    begin = end + 1;
  }
  if (named.volumes.empty())
    return wrong_usage(fmt::format("'{}' has an empty volume name: use VOLUME@SNAPSHOT", text));
  return named;
}

std::expected<void, Failure> check_all_exist(const Session& session, const Snapshots& named) {
  const auto is_it = [&named](const json& snapshot) { return text_of(snapshot, "name") == named.name; };
  for (const std::string& volume : named.volumes) {
    TRY(const auto answer, session.client.get("/v1/snapshots?volume=" + percent_encode(volume)));
    if (std::ranges::any_of(list_of(answer, "snapshots"), is_it)) continue;
    return Failure{Exit::not_found, "not_found", fmt::format("volume '{}' has no snapshot '{}'", volume, named.name)};
  }
  return {};
}

// The answers of `call(volume)`. The API takes one volume at a time, so this isn't atomic: a wrong name is found before
// anything is changed, and any other failure says how far it has come.
template <typename Call>
AdminClient::Answer for_each_volume(const Session& session, const Snapshots& named, Call call) {
  TRY(check_all_exist(session, named));
  json answers = json::array();
  for (auto at = named.volumes.begin(); at != named.volumes.end(); ++at) {
    auto answer = call(*at);
    if (!answer && at != named.volumes.begin()) {
      answer.error().message +=
          fmt::format(" (done for {}; repeat it with {}@{})", fmt::join(named.volumes.begin(), at, ","),
                      fmt::join(at, named.volumes.end(), ","), named.name);
    }
    if (!answer) return answer;
    answers.push_back(*std::move(answer));
  }
  return answers;
}

Printed create(const Session& session, const std::string& text) {
  TRY(const auto named, parse_snapshots(text));
  const json body = {{"volumes", named.volumes}, {"name", named.name}};
  return show(session, session.client.post("/v1/snapshots", body), &render_snapshots);
}

// For one volume the API's answer as it is, for several a list of them.
std::string as_json(const json& answers) { return (answers.size() == 1 ? answers.front() : answers).dump(2) + "\n"; }

Printed remove_snapshots(const Session& session, const std::string& text) {
  TRY(const auto named, parse_snapshots(text));
  TRY(const auto answers, for_each_volume(session, named, [&](const std::string& volume) {
        return session.client.remove("/v1/snapshots/" + percent_encode(volume + "@" + named.name));
      }));
  if (session.json) return as_json(answers);
  std::string out;
  for (const json& answer : answers) out += fmt::format("removed snapshot {}\n", text_of(answer, "deleted"));
  return out;
}

Printed roll_back(const Session& session, const std::string& text) {
  TRY(const auto named, parse_snapshots(text));
  std::vector<std::string> paths(named.volumes.size());
  std::ranges::transform(named.volumes, paths.begin(), &volume_path);
  TRY(confirm_if_in_use(session, paths, fmt::format("Roll back to {}, and lose all later writes?", text)));
  TRY(const auto answers, for_each_volume(session, named, [&](const std::string& volume) {
        return session.client.post(volume_path(volume) + "/rollback", {{"snapshot", named.name}});
      }));
  if (session.json) return as_json(answers);
  std::string out;
  for (const json& volume : answers) {
    out += fmt::format("rolled back volume {0} to snapshot {0}@{1} ({2})\n", text_of(volume, "name"), named.name,
                       format_size(number_of(volume, "bytes")));
  }
  return out +
         session.style.line(Tone::warning,
                            "A host that kept the volume mounted has stale data in its cache: unmount it there before "
                            "anything is written, then mount it again");
}

}  // namespace

std::string render_snapshots(const json& answer, const Style& style) {
  Table table({"SNAPSHOT", right("SIZE"), "CREATED"});
  for (const auto& snapshot : list_of(answer, "snapshots")) {
    table.add({{text_of(snapshot, "volume") + "@" + text_of(snapshot, "name"), Tone::strong},
               format_size(number_of(snapshot, "bytes")),
               created_of(snapshot)});
  }
  return table.render_or("no snapshots; take one with: cairn snapshot create VOLUME@NAME\n", style);
}

void add_snapshot_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "snapshot", "/v1/snapshots", "the volume's name and the snapshot's name, joined by '@'",
      "create, list, remove and roll back volume snapshots",
      "Examples:\n"
      "  cairn snapshot create vm1@monday             snapshot a volume in use; no data is copied\n"
      "  cairn snapshot create data,log@monday        snapshot two volumes atomically\n"
      "  cairn volume create test --from vm1@monday   clone a snapshot\n"
      "  cairn snapshot rollback vm1@monday           roll back; unmount the volume first\n\n"
      "A snapshot is crash-consistent. To include data that is still in the host's cache, run sync or fsfreeze on the\n"
      "host first.");

  const auto add_named = [&](const char* command, const char* help,
                             Printed (*run)(const Session&, const std::string&)) {
    const auto action = [noun, run](Session& s) { return run(s, noun.name()); };
    return noun.add_named(command, help, action, "snapshot", "VOLUME@SNAPSHOT");
  };

  add_named("create", "snapshot a volume, or several atomically: vol1,vol2@monday", &create);

  auto* list = noun.add("list", "list the snapshots of all volumes, or of one", [noun](Session& s) {
    const std::string query = noun.name().empty() ? "" : "?volume=" + percent_encode(noun.name());
    return show(s, s.client.get("/v1/snapshots" + query), &render_snapshots);
  });
  list->add_option("volume", noun.name(), "list only this volume's snapshots")->type_name("VOLUME");

  add_named("remove", "remove a snapshot, or several: vol1,vol2@monday; clones are not affected", &remove_snapshots);

  auto* rollback = add_named("rollback", "roll a volume back to a snapshot; all later writes are lost", &roll_back);
  rollback->footer(
      "Unmount the volume on all hosts first: stale data in a host's cache would corrupt the file system. To keep the\n"
      "current contents, take another snapshot first.\n\n"
      "The volume returns to the size of the snapshot. Several volumes (data,log@monday) are rolled back one by one, "
      "not\n"
      "atomically: use none of them until the command has succeeded.");
}

}  // namespace cairn::cli
