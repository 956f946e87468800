// cairn: the command line of a Cairn cluster.
#include <curl/curl.h>
#include <fmt/format.h>

#include <cstdio>
#include <exception>

#include "base/hidden_arguments.h"
#include "base/printable.h"
#include "base/units.h"
#include "base/usage_error.h"
#include "cli/backup/commands.h"
#include "cli/cluster/pools.h"
#include "cli/command_words.h"
#include "cli/commands.h"
#include "cli/files/file_systems.h"
#include "cli/help_sections.h"
#include "cli/node_program.h"
#include "cli/request_options.h"
#include "cli/stop_signals.h"
#include "cli/users/commands.h"
#include "system/terminal.h"
#include "version/build_version.h"

namespace cairn::cli {
namespace {

constexpr const char* kHeader = R"text(cairn: manage a Cairn cluster

Start with:
  cairn status                show the node's health, space and addresses
  cairn console               print a link that logs in to the web console
  cairn health                show the cluster's problems and how to fix them
)text";

constexpr const char* kFooter = R"text(
Examples:
  cairn cluster init                  make this node the first of a cluster
  cairn bucket create photos
  cairn user create alice             create a user of S3 and Swift, with an access key
  cairn device list                   show the devices, their space usage and latency
  cairn volume create vm1 20GiB       create a volume and print how to connect
  cairn fs create projects            create a file system and print how to mount it
  cairn backup status                 show what has an off-site copy
  cairn --json status | jq .pools     JSON output for scripts
  cairn --data /var/lib/cairn status  select a node by its data directory
  eval "$(cairn completion bash)"     enable completion in this shell

The node is selected by --endpoint, CAIRN_ENDPOINT, or the data directory (--data, CAIRN_DATA, ./run, /var/lib/cairn); the admin token
comes from CAIRN_TOKEN or the data directory. With TLS, the node of a data directory must have the certificate in its own
settings; any other is verified against the system's CAs, or --ca-file.

Exit codes: 0 ok, 1 error, 2 wrong usage, 3 no node reachable, 4 not found, 5 already exists or not empty, 6 token
missing, wrong or not allowed to do this.)text";

// Returns the exit code.
int report(const Failure& failure, bool json) {
  if (json) {
    const nlohmann::json document = {{"error", {{"code", failure.code}, {"message", failure.message}}}};
    fmt::print(stderr, "{}\n", document.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    fmt::print(stderr, "cairn: {}\n", failure.rendered ? failure.message : printable(failure.message));
  }
  return static_cast<int>(failure.exit);
}

// These commands make one request, whose time grows with what the node stores.
bool is_long_request(const CLI::App& app) {
  const CLI::App* check = app.get_subcommand("check");
  return check->got_subcommand("lost") || check->got_subcommand("orphans") || check->got_subcommand("repairs") ||
         app.got_subcommand("checkpoint") || app.get_subcommand("fs")->got_subcommand("salvage") ||
         app.get_subcommand("cluster")->got_subcommand("rotate-keys") ||
         app.get_subcommand("ldap")->got_subcommand("create") || app.get_subcommand("ldap")->got_subcommand("sync") ||
         app.get_subcommand("kms")->got_subcommand("server");
}

int run(int argc, char** argv) {
  CLI::App app(kHeader, "cairn");
  app.failure_message(kUsageError);
  app.set_version_flag("--version", fmt::format("cairn {}", build_version()));
  app.require_subcommand(1);
  // Options of the whole program may stand behind the command, too: cairn status --json.
  app.fallthrough();

  TargetOptions options;
  bool json = false;
  bool yes = false;
  std::string timeout_text = "60s";
  app.add_option("--endpoint", options.endpoint, "admin endpoint of the node (CAIRN_ENDPOINT)")
      ->type_name("[https://]HOST:PORT");
  app.add_option("--ca-file", options.ca_file,
                 "use TLS, and trust these PEM certificates instead of the system's (CAIRN_CA_FILE)")
      ->type_name("FILE");
  app.add_option("--data", options.data_directory,
                 "data directory of the node, for its token and address (CAIRN_DATA, ./run, /var/lib/cairn)")
      ->type_name("DIR");
  app.add_flag("--json", json, "print the response as JSON");
  app.add_flag(
      "-y,--yes", yes,
      "don't ask before destroying an encryption key, a backup, a file system, or data that a connected host may be "
      "using, or before a migration that replaces or leaves out something");
  app.add_option("--timeout", timeout_text,
                 "how long to wait for a response (60s; 24h for check lost, check orphans, check repairs, checkpoint, "
                 "cluster rotate-keys, kms server "
                 "and fs salvage)")
      ->type_name("TIME");

  const auto locate = [&options] { return find_target(with_environment(options, &environment)); };
  Action chosen;
  add_node_commands(app, chosen);
  add_cluster_commands(app, chosen);
  add_membership_commands(app, chosen);
  add_bucket_commands(app, chosen);
  add_replication_commands(app, chosen);
  add_user_commands(app, chosen);
  add_group_commands(app, chosen);
  add_oidc_commands(app, chosen);
  add_named_policy_commands(app, chosen);
  add_ldap_commands(app, chosen);
  add_domain_commands(app, chosen);
  add_self_commands(app, chosen);
  add_key_commands(app, chosen);
  add_token_commands(app, chosen);
  add_client_key_commands(app, chosen);
  add_console_commands(app, chosen);
  add_audit_command(app, chosen);
  add_kms_commands(app, chosen);
  add_webhook_commands(app, chosen);
  add_migrate_commands(app, chosen);
  add_device_commands(app, chosen);
  add_pool_commands(app, chosen);
  add_volume_commands(app, chosen);
  add_serve_command(*app.get_subcommand("volume"), chosen, locate);
  add_snapshot_commands(app, chosen);
  add_target_commands(app, chosen);
  add_gateway_commands(app, chosen);
  add_file_system_commands(app, chosen, locate);
  add_share_commands(app, chosen);
  add_nlm_commands(*app.get_subcommand("fs"), chosen);
  add_label_command(*app.get_subcommand("volume"), chosen, "volumes");
  add_label_command(*app.get_subcommand("fs"), chosen, "file-systems");
  add_label_command(*app.get_subcommand("snapshot"), chosen, "snapshots");
  add_label_command(*app.get_subcommand("target"), chosen, "targets");
  add_file_copy_command(*app.get_subcommand("fs"), chosen);
  add_load_commands(app, chosen);
  add_address_commands(app, chosen);
  add_remote_commands(app, chosen);
  add_schedule_commands(app, chosen);
  add_backup_commands(app, chosen);
  add_show_commands(app, chosen);
  RequestAdditions additions;
  add_request_options(app, additions);
  add_verb_aliases(app);
  auto* completions = add_noun(app, "completion", "print a completion script for a shell");
  const CLI::App* bash = completions->add_subcommand("bash", "for bash");
  list_commands_in_sections(app);
  app.footer(kFooter);  // Last, because a command inherits the footer that its parent has when it is added.

  try {
    app.parse(argc, HiddenArguments(argc, argv, {"--secret", "--target-secret", "--tls-key", "--secret-key"}).argv());
  } catch (const CLI::ParseError& error) {
    const auto code = static_cast<CLI::ExitCodes>(error.get_exit_code());
    const bool is_about_words = code == CLI::ExitCodes::RequiredError || code == CLI::ExitCodes::ExtrasError;
    if (const std::string wrong_word = is_about_words ? explain_wrong_word(app) : ""; !wrong_word.empty()) {
      return report(wrong_usage(wrong_word), json);
    }
    return app.exit(error) == 0 ? 0 : static_cast<int>(Exit::usage);
  }
  if (bash->parsed()) {
    fmt::print("{}", bash_completion(app));
    return 0;
  }
  if (app.count("--timeout") == 0 && is_long_request(app)) timeout_text = "24h";
  const auto timeout = option_value("--timeout", parse_duration(timeout_text));
  if (!timeout) return report(timeout.error(), json);
  Session session{AdminClient(locate, *timeout), json, Style::for_standard_output()};
  session.client.add_to_requests(additions);
  session.agreed = yes;
  session.asks = !yes && !json && system::is_terminal(stdin) && system::is_terminal(stderr);
  const auto text = chosen(session);
  if (!text) return report(text.error(), json);
  fmt::print("{}", *text);
  // Whoever pipes us into something must learn when the output got lost.
  return static_cast<int>(std::fflush(stdout) == 0 ? session.exit : Exit::error);
}

}  // namespace
}  // namespace cairn::cli

int main(int argc, char** argv) {
  curl_global_init(CURL_GLOBAL_DEFAULT);
  int exit_code = 1;
  try {
    exit_code = cairn::cli::run(argc, argv);
  } catch (const std::exception& error) {
    // From libraries only; ours return errors.
    std::fprintf(stderr, "cairn: %s\n", error.what());
  }
  curl_global_cleanup();
  cairn::cli::raise_stop_signal();
  return exit_code;
}
