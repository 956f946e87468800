// fs copy. The node stores how far a copy has come, so the same command resumes it.
#include <fmt/format.h>

#include <algorithm>

#include "base/blocking_backoff.h"
#include "base/units.h"
#include "cli/backup/options.h"
#include "cli/files/file_systems.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

std::expected<void, Failure> check_copy_source(const Session& session, const std::string& source) {
  const size_t at = source.find('@');
  if (at == 0 || at == std::string::npos)
    return wrong_usage("name the source as FILE_SYSTEM@SNAPSHOT; cairn fs snapshot create makes one");
  TRY(const auto found, session.client.get(file_system_path(source.substr(0, at))));
  const auto is_it = [&](const json& snapshot) { return text_of(snapshot, "name") == source.substr(at + 1); };
  if (std::ranges::any_of(list_of(found, "snapshots"), is_it)) return {};
  return Failure{Exit::not_found, "not_found",
                 fmt::format("there is no snapshot {}; see cairn fs snapshot list", source)};
}

// An existing file system keeps its exports, and the node decides whether it can take the copy. Returns whether it is
// new.
std::expected<bool, Failure> prepare_copy_destination(const Session& session, const json& wanted) {
  const std::string path = file_system_path(text_of(wanted, "name"));
  const auto found = session.client.get(path);
  if (found && wanted.contains("pool") && text_of(wanted, "pool") != text_of(*found, "pool")) {
    return Failure{Exit::conflict, "already_exists", "the destination exists in another pool; choose a new name"};
  }
  if (found) return false;
  if (found.error().exit != Exit::not_found) return found.error();
  TRY(const auto created, session.client.post("/v1/file-systems", wanted));
  for (const json& rule : list_of(created, "exports")) {
    TRY(session.client.post(path + "/revoke", json{{"network", text_of(rule, "network")}}));
  }
  return true;
}

// The last part of an interrupted command may still be running on the node.
AdminClient::Answer copy_next_part(const Session& session, const std::string& source, const std::string& name) {
  for (BlockingBackoff backoff({milliseconds(200)}, seconds(10));;) {
    auto part = session.client.post(file_system_path(name) + "/copy", json{{"source", source}});
    if (part || part.error().code != "busy" || !backoff.wait()) return part;
  }
}

Printed copy_file_system(Session& session, json given) {
  const std::string source = take_member(given, "source");
  const std::string name = text_of(given, "name");
  TRY(check_copy_source(session, source));
  TRY(const auto is_new, prepare_copy_destination(session, given));
  const system::ProgressLine progress(!session.json);
  for (;;) {
    auto part = copy_next_part(session, source, name);
    if (!part) {
      // It would keep the pool full for everybody.
      if (is_new && part.error().code == "no_space" && session.client.remove(file_system_path(name) + "?force=true"))
        return Failure{part.error().exit, "no_space", part.error().message + "; the partial copy was removed"};
      if (part.error().exit == Exit::unreachable || part.error().code == "unavailable" ||
          part.error().code == "no_space")
        part.error().message += "; the same command resumes the copy";
      return part.error();
    }
    const std::string copied = fmt::format("copied {} to {}: {}, {} files and directories", source, name,
                                           format_size(number_of(*part, "bytes")), number_of(*part, "files"));
    progress.show(copied);
    if (!is_set(*part, "complete")) continue;
    return show(session, part, [&](const json&, const Style&) {
      return fmt::format("{}\nExport it with: cairn fs allow {} NETWORK\n", copied, name);
    });
  }
}

}  // namespace

void add_file_copy_command(CLI::App& fs, Action& chosen) {
  const BodyOptions copy(fs, chosen, "copy", "copy a snapshot into a new file system", &copy_file_system);
  copy.add("source", "source", "FILE_SYSTEM@SNAPSHOT", "what to copy")->required();
  copy.add("name", "name", "NAME", "the new file system")->required();
  copy.add("--pool", "pool", "POOL", "its pool");
  copy.command().footer(
      "After an interruption, the same command resumes. Don't mount or export the copy before it ends.");
}

}  // namespace cairn::cli
