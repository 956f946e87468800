// volume serve, which runs `cairnd serve`.
#include <memory>
#include <utility>

#include "cli/node_program.h"

namespace cairn::cli {
namespace {

struct ServeOptions {
  std::string name;
  std::string socket;
  std::string group;
  std::vector<std::string> nodes;
  std::string key_file;
  std::string qemu_version;
  std::vector<std::string> flags;
};

Printed serve_volume(const Session& session, const Locate& locate, ServeOptions options) {
  if (options.nodes.empty()) TRY(ask_own_node(session, locate, options.nodes.emplace_back(), options.key_file));
  std::vector<std::string> words{node_program(), "serve", "--socket", options.socket, "--key-file", options.key_file};
  for (const std::string& node : options.nodes) words.insert(words.end(), {"--node", node});
  if (!options.group.empty()) words.insert(words.end(), {"--group", options.group});
  if (!options.qemu_version.empty()) words.insert(words.end(), {"--qemu-version", options.qemu_version});
  words.insert(words.end(), options.flags.begin(), options.flags.end());
  if (session.json) words.emplace_back("--json");
  words.insert(words.end(), {"--", options.name});
  return become(words);
}

}  // namespace

void add_serve_command(CLI::App& volume, Action& chosen, Locate locate) {
  const auto options = std::make_shared<ServeOptions>();
  auto* serve = volume.add_subcommand("serve", "serve a volume to a virtual machine on this host, by vhost-user-blk");
  serve->add_option("name", options->name, "the volume's name")->required()->type_name("NAME");
  serve->add_option("--socket", options->socket, "the Unix socket to create for QEMU")->required()->type_name("PATH");
  serve->add_option("--group", options->group, "also let this group use the socket; default: only this user")
      ->type_name("GROUP");
  auto* key_file =
      serve->add_option("--key-file", options->key_file, "holds a client key; default: this node's cluster key")
          ->type_name("FILE");
  serve->add_option("--node", options->nodes, "the SRPC address of a node, instead of an admin token; may be repeated")
      ->type_name("HOST[:PORT]")
      ->allow_extra_args(false)
      ->needs(key_file);
  const auto pass_on = [&](const char* flag, const char* help) {
    return serve->add_flag_callback(flag, [options, flag] { options->flags.emplace_back(flag); }, help);
  };
  pass_on("--read-only", "refuse all changes; several such daemons can share a volume");
  serve
      ->add_option("--qemu-version", options->qemu_version,
                   "print the options for this QEMU; default: the installed one")
      ->type_name("X.Y");
  pass_on("--tls", "encrypt the connections, also if the nodes don't insist");
  auto* migration =
      pass_on("--migration", "let QEMU migrate or save the guest, which then must not suspend; implied by --incoming");
  auto* no_migration =
      serve->add_flag("--no-migration")->description("make QEMU refuse both (default)")->excludes(migration);
  pass_on("--incoming", "wait for a guest that migrates here, while another daemon has the volume")
      ->excludes(no_migration);
  pass_on("--no-rdma", "use TCP, also if this machine has an RDMA device");
  serve->footer(
      "It prints the options for QEMU and libvirt, and stays in the foreground. The guest waits while it restarts.\n"
      "For another machine, see 'cairn client-key create'. The key decides, so host access lists don't apply.\n\n"
      "Examples:\n  cairn volume serve vm1 --socket /run/vm1.sock\n"
      "  cairn volume serve vm1 --socket /run/vm1.sock --group kvm --node node1 --node node2 --key-file vm1.key");
  on_command(serve, chosen,
             [options, locate = std::move(locate)](Session& s) { return serve_volume(s, locate, *options); });
}

}  // namespace cairn::cli
