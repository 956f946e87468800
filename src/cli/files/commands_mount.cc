// fs mount, which runs `cairnd mount`.
#include <fmt/format.h>
#include <unistd.h>

#include <memory>
#include <vector>

#include "base/printable.h"
#include "cli/files/file_systems.h"
#include "cli/node_program.h"
#include "cli/program.h"

namespace cairn::cli {
namespace {

struct MountOptions {
  std::string name;
  std::string directory;
  std::string node;
  std::string key_file;
  std::vector<std::string> flags;
  bool foreground = false;
};

Printed mount_file_system(const Session& session, const Locate& locate, MountOptions options) {
  if (options.node.empty()) {
    TRY(session.client.get(file_system_path(options.name)));
    TRY(ask_own_node(session, locate, options.node, options.key_file));
  }
  std::vector<std::string> words{node_program(), "mount", "--node", options.node, "--key-file", options.key_file};
  words.insert(words.end(), options.flags.begin(), options.flags.end());
  if (options.foreground) words.emplace_back("--foreground");
  words.insert(words.end(), {"--", options.name, options.directory});
  if (options.foreground) return become(words);
  TRY(const auto ended, run_program(words, [](std::string_view /*output*/) {}));
  if (ended.exit_code != 0) {
    // The last line is the cause; libfuse may have printed others before.
    const std::string_view errors = std::string_view(ended.errors).substr(0, ended.errors.find_last_not_of('\n') + 1);
    std::string_view cause = errors.substr(errors.rfind('\n') + 1);
    if (cause.starts_with("cairn: ")) cause.remove_prefix(7);
    return Failure{Exit::error, "io_error", std::string(cause)};
  }
  if (session.json) {
    const nlohmann::json answer = {{"name", options.name}, {"directory", options.directory}};
    return answer.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
  }
  return fmt::format("mounted {0} on {1}; unmount it with: {2} {1}\n", options.name, printable(options.directory),
                     ::geteuid() == 0 ? "umount" : "fusermount3 -u");
}

}  // namespace

void add_mount_command(CLI::App& fs, Action& chosen, Locate locate) {
  const auto options = std::make_shared<MountOptions>();
  auto* mount = fs.add_subcommand("mount", "mount a file system with FUSE");
  mount->add_option("name", options->name, "the file system's name")->required()->type_name("NAME");
  mount->add_option("directory", options->directory, "where to mount it")->required()->type_name("DIR");
  auto* key_file =
      mount->add_option("--key-file", options->key_file, "holds a client key; default: this node's cluster key")
          ->type_name("FILE");
  mount->add_option("--node", options->node, "the SRPC address of any node; then no admin token is needed")
      ->type_name("ADDRESS:PORT")
      ->needs(key_file);
  const auto pass_on = [&](const char* flag, const char* help) {
    mount->add_flag_callback(flag, [options, flag] { options->flags.emplace_back(flag); }, help);
  };
  pass_on("--read-only", "refuse all changes");
  pass_on("--write-back", "buffer writes until fsync or close; a crash of this machine loses them");
  pass_on("--tls", "encrypt the connections, also if the nodes don't insist");
  mount->add_flag("--foreground", options->foreground, "stay, and log to standard error");
  mount->footer(
      "For another machine, see 'cairn client-key create'. The key decides, so NFS exports don't apply.\n\n"
      "Examples:\n  cairn fs mount projects /mnt/projects\n"
      "  cairn fs mount projects /mnt/projects --node 192.0.2.1:7400 --key-file projects.key");
  on_command(mount, chosen,
             [options, locate = std::move(locate)](Session& s) { return mount_file_system(s, locate, *options); });
}

}  // namespace cairn::cli
