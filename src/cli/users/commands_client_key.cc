// client-key create, list, resume, remove.
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>
#include <optional>
#include <vector>

#include "base/fd.h"
#include "base/printable.h"
#include "cli/noun.h"
#include "cli/users/commands.h"
#include "cli/users/options.h"

namespace cairn::cli {
namespace {

struct ClientKeyOptions {
  std::vector<std::string> file_systems;
  std::vector<std::string> volumes;
  bool read_only = false;
  std::optional<std::string> valid;
  std::optional<std::string> output;
};

std::string render_client_keys(const json& answer, const Style& style) {
  Table table({{"KEY"}, {"FOR"}, {"ACCESS"}, {"CREATED"}, {"EXPIRES"}, {"STATE"}});
  for (const json& key : list_of(answer, "client_keys")) {
    const bool has_volumes = !list_of(key, "volumes").empty();
    std::string resources = has_volumes ? "volume" : "fs";
    for (const std::string& name : texts_of(key, has_volumes ? "volumes" : "file_systems"))
      resources.append(" ").append(name);
    const std::string state = text_of(key, "state");
    table.add({{text_of(key, "name"), Tone::strong},
               resources,
               std::string(is_set(key, "read_only") ? "read-only" : "read-write"),
               created_of(key),
               date_or(key, "expires_unix_ns", "never"),
               {state, state == "active" ? Tone::plain : Tone::warning}});
  }
  return table.render_or("no client keys; create one with: cairn client-key create NAME --fs FS\n", style);
}

std::string render_new_client_key(const json& key, const ClientKeyOptions& options, const Style& style) {
  const std::string path = printable(options.output.value_or("FILE"));
  const std::string saved = options.output ? fmt::format("The key is in {}.", path)
                                           : "Key (shown only once). Save this line as FILE:\n" + text_of(key, "key");
  const std::string command = options.volumes.empty()
                                  ? fmt::format("cairn fs mount {} DIR", options.file_systems.front())
                                  : fmt::format("cairn volume serve {} --socket PATH", options.volumes.front());
  return fmt::format("created client key {}\n{}\n\nUse it with any node's SRPC address:\n  {}\n", text_of(key, "name"),
                     saved, style(Tone::strong, fmt::format("{} --node HOST[:PORT] --key-file {}", command, path)));
}

Printed create_client_key(const Session& session, const std::string& name, const ClientKeyOptions& options) {
  if (options.file_systems.empty() && options.volumes.empty())
    return wrong_usage("name what the key is for with --fs or --volume");
  json body = {{"name", name},
               {"file_systems", options.file_systems},
               {"volumes", options.volumes},
               {"read_only", options.read_only}};
  TRY(add_validity(body, options.valid));
  const auto file_failure = [&](std::string_view cure) {
    return Failure{Exit::error, "io_error",
                   fmt::format("can't write {}: {}; {}", printable(*options.output), std::strerror(errno), cure)};
  };
  // Before the request, since the key can't be shown again.
  const Fd file(options.output ? ::open(options.output->c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1);
  if (options.output && !file) return file_failure("choose another --output");
  auto key = session.client.post("/v1/client-keys", body);
  if (!key) {
    if (file) ::unlink(options.output->c_str());
    return std::unexpected(key.error());
  }
  if (file) {
    const std::string line = text_of(*key, "key") + "\n";
    if (::write(file.get(), line.data(), line.size()) != std::ssize(line) || ::fsync(file.get()) != 0)
      return file_failure("remove the client key, and create it again");
    key->erase("key");
  }
  return session.json ? key->dump(2) + "\n" : render_new_client_key(*key, options, session.style);
}

std::string render_removed_client_key(const json& answer, const Style& /*style*/) {
  return fmt::format("removed client key {}; all nodes refuse it\n{}", text_of(answer, "deleted"),
                     is_set(answer, "drained")
                         ? ""
                         : "A group did not respond, and may still apply writes from before; see 'cairn health'.\n");
}

}  // namespace

void add_client_key_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "client-key", "/v1/client-keys", "the key's name",
                  "create, list and remove keys for FUSE mounts and hypervisors",
                  "Examples:\n"
                  "  cairn client-key create laptop --fs projects --valid 90d --output laptop.key\n"
                  "  cairn client-key create vm1 --volume vm1 --output vm1.key\n"
                  "  cairn client-key remove laptop");

  const auto options = std::make_shared<ClientKeyOptions>();
  auto* create = noun.add_named("create", "create a key for some file systems or volumes, and print it once",
                                [noun, options](Session& s) { return create_client_key(s, noun.name(), *options); });
  create->add_option("--fs", options->file_systems, "a file system that it may mount; can be repeated")
      ->allow_extra_args(false)
      ->type_name("FS");
  create->add_option("--volume", options->volumes, "a volume that it may serve; can be repeated")
      ->allow_extra_args(false)
      ->type_name("VOLUME")
      ->excludes("--fs");
  create->add_flag("--read-only", options->read_only, "allow no changes");
  add_text_option(*create, "--valid", options->valid, "how long it is valid; default: until it is removed")
      ->type_name("TIME");
  add_text_option(*create, "--output", options->output, "write the key to this new file instead of printing it")
      ->type_name("FILE");

  noun.add("list", "list all client keys", noun.list(&render_client_keys));
  noun.add_named("resume", "accept a key again that a recovery has suspended",
                 noun.post("/resume", saying("client key {} is {}", "name", "state")));
  noun.add_named("remove", "revoke a key, and wait until no node serves it", noun.remove(&render_removed_client_key))
      ->alias("revoke");
}

}  // namespace cairn::cli
