// cluster rotate-keys.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <memory>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

struct RotationArguments {
  std::vector<std::string> without;
  bool force = false;
  bool revoke_s3 = false;
  bool keep_s3 = false;
};

std::string rotation_list(const json& answer, const char* name) {
  return fmt::format("{}", fmt::join(texts_of(answer, name), ", "));
}

std::string render_rotated(const json& answer, const Style& style) {
  Table kept({"NOT REPLACED", "IF AN OLD SECRET WAS EXPOSED"});
  for (const json& one : list_of(answer, "not_replaced")) kept.add({text_of(one, "secret"), text_of(one, "cure")});
  std::string out =
      fmt::format("Replaced: {}.\nThe new admin token is in the file admin_token in each node's data directory.\n\n{}",
                  rotation_list(answer, "replaced"), kept.render(style));
  if (const std::string failed = rotation_list(answer, "failed"); !failed.empty())
    out += "\n" + style.line(Tone::warning, "Run this again, because it failed to replace " + failed);
  if (is_set(answer, "continued")) {
    out +=
        "\n" + style.line(Tone::warning,
                          "This finished an earlier rotation. If anything has leaked since that began, rotate again.");
  }
  if (answer.contains("secret_key")) {
    out += fmt::format("\nIn place of the first access key (shown only once):\naccess key  {}\nsecret key  {}\n",
                       text_of(answer, "access_key"), text_of(answer, "secret_key"));
  }
  if (const std::string nodes = rotation_list(answer, "left_out"); !nodes.empty()) {
    out += "\n" + style(Tone::warning, "These nodes are locked out: " + nodes) +
           "\nTo bring one back with its data, run cairn cluster token, and start its cairnd once with --join @FILE.\n";
  }
  return out;
}

// What the nodes do after they have completed this phase.
const char* rotation_work_after(const std::string& phase) {
  if (phase.empty()) return "contacting the nodes";
  if (phase == "prepared") return "step 1 of 3: adding the new secrets";
  if (phase == "added") return "step 2 of 3: switching to the new secrets";
  return "step 3 of 3: retiring the old secrets";
}

Printed rotate_cluster_keys(Session& session, const RotationArguments& given) {
  TRY(confirm_if_asking(
      session,
      fmt::format(
          "Logins, join tokens, and copies of the admin token and cluster key will stop working.{} Continue?",
          given.keep_s3 ? "" : " So will the first access key and temporary credentials from identity providers.")));
  const json body = {
      {"without", given.without}, {"force", given.force}, {"revoke_s3", given.revoke_s3}, {"keep_s3", given.keep_s3}};
  const system::ProgressLine progress(!session.json);
  AdminClient client = session.client;
  bool has_begun_one = false;
  for (std::string phase;;) {
    progress.show(rotation_work_after(phase));
    TRY(json answer, client.post("/v1/cluster/rotate-keys", body));
    phase = text_of(answer, "phase");
    if (!list_of(answer, "failed").empty()) session.exit = Exit::error;
    has_begun_one = has_begun_one || phase == "prepared";
    answer["continued"] = !has_begun_one;
    if (phase == "finished") return show(session, answer, &render_rotated);
    if (answer.contains("admin_token")) client = session.client.with_token(text_of(answer, "admin_token"));
  }
}

}  // namespace

void add_rotation_command(CLI::App& cluster, Action& chosen) {
  const auto given = std::make_shared<RotationArguments>();
  auto* rotate = cluster.add_subcommand(
      "rotate-keys", "replace the cluster's own keys, tokens and certificate authority while clients work");
  rotate
      ->add_option("--without", given->without,
                   "go on without this node, which is down; it returns with a new join token")
      ->type_name("NODE");
  rotate->add_flag("--force", given->force, "lock out the mounts and gateway processes that still use the old key");
  auto* revokes =
      rotate->add_flag("--revoke-s3", given->revoke_s3,
                       "replace the first access key and end temporary credentials from identity providers, even if S3 "
                       "clients use them");
  rotate->add_flag("--keep-s3", given->keep_s3, "leave both valid; not safe after a leak")->excludes(revokes);
  rotate->footer("If it is interrupted, run it again on any node. It also works on a single node.");
  on_command(rotate, chosen, [given](Session& s) { return rotate_cluster_keys(s, *given); });
}

}  // namespace cairn::cli
