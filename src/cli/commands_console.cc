// console, support-bundle.
#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <memory>
#include <system_error>

#include "base/fd.h"
#include "base/printable.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/initiators.h"

namespace cairn::cli {
namespace {

// Browsers refuse the wildcard addresses, on which the CLI reaches a node of its own machine.
std::string browser_url(const std::string& endpoint) {
  return endpoint.substr(0, endpoint.find("://") + 3) + reachable_address(endpoint, endpoint).to_string();
}

Printed print_console_link(const Session& session) {
  TRY(const auto offer, session.client.post("/console/links", json::object()));
  const json link = {
      {"url", fmt::format("{}/#login={}", browser_url(session.client.endpoint()), text_of(offer, "code"))},
      {"valid_seconds", number_of(offer, "valid_seconds")}};
  return show(session, link, [](const json& answer, const Style& /*style*/) {
    return fmt::format("{}\nThe link logs in once, within {} minutes.\n", text_of(answer, "url"),
                       number_of(answer, "valid_seconds") / 60);
  });
}

// Never over an existing file, and for its owner alone: the bundle names users, buckets and addresses.
std::expected<void, Failure> write_new_file(const std::string& path, std::string_view text) {
  const auto failure = [&path] {
    const int cause = errno;
    return Failure{cause == EEXIST ? Exit::conflict : Exit::error, "io_error",
                   fmt::format("can't write {}: {}; choose another file with --output", printable(path),
                               std::generic_category().message(cause))};
  };
  const Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file.get() < 0) return failure();
  while (!text.empty()) {
    const ssize_t written = ::write(file.get(), text.data(), text.size());
    if (written < 0) {
      auto failed = failure();
      ::unlink(path.c_str());
      return failed;
    }
    text.remove_prefix(static_cast<size_t>(written));
  }
  return {};
}

std::string render_saved_bundle(const json& answer, const Style& style) {
  std::string out = fmt::format("wrote {} ({}), with the state of {} of {} nodes\n", text_of(answer, "file"),
                                format_size(number_of(answer, "bytes")), number_of(answer, "nodes"),
                                number_of(answer, "nodes") + list_of(answer, "silent").size());
  for (const json& node : list_of(answer, "silent")) {
    out += style.line(Tone::warning, fmt::format("node {} is missing: {}", text_of(node, "node_name"),
                                                 text_of(part_of(node, "error"), "message")));
  }
  return out + "It has no secrets and no stored data, but it has names and addresses.\n";
}

Printed save_support_bundle(const Session& session, std::string path) {
  TRY(const auto bundle, session.client.get("/v1/support-bundle"));
  std::string text = bundle.dump(2) + "\n";
  if (path == "-") return text;
  const auto created = static_cast<std::time_t>(number_of(bundle, "created_unix_ns") / 1'000'000'000);
  if (path.empty()) path = fmt::format("cairn-support-{:%Y%m%d-%H%M%S}.json", fmt::gmtime(created));
  TRY(write_new_file(path, text));
  const json saved = {{"file", path},
                      {"bytes", text.size()},
                      {"nodes", list_of(bundle, "nodes").size()},
                      {"silent", list_of(bundle, "silent")}};
  return show(session, saved, &render_saved_bundle);
}

}  // namespace

void add_console_commands(CLI::App& app, Action& chosen) {
  on_command(app.add_subcommand("console", "print a link that logs in to the web console, with the token in use"),
             chosen, &print_console_link);

  const auto path = std::make_shared<std::string>();
  auto* bundle =
      app.add_subcommand("support-bundle", "save the state, settings, metrics and recent log of all nodes in one file");
  bundle->add_option("-o,--output", *path, "the file, or - for standard output (cairn-support-DATE-TIME.json)")
      ->type_name("FILE");
  bundle->footer("The file has no secrets and no stored data.");
  on_command(bundle, chosen, [path](Session& s) { return save_support_bundle(s, *path); });
}

}  // namespace cairn::cli
