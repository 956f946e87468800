// What the commands are and do. Each file of commands_*.cc adds its own to the command line.
#pragma once

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <expected>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "base/status.h"
#include "cli/admin_client.h"
#include "cli/outcome.h"
#include "cli/output.h"

namespace cairn::cli {

using nlohmann::json;

struct Session {
  AdminClient client;
  bool json = false;
  Style style;
  Exit exit = Exit::ok;  // of a command that prints its answer, and the answer is "no"
  bool asks = false;     // somebody at a terminal can answer questions, and hasn't said --yes
  bool agreed = false;   // --yes
};

// Does the command and returns what to print.
using Action = std::function<std::expected<std::string, Failure>(Session& session)>;

// A response, for people.
using Render = std::function<std::string(const nlohmann::json& answer, const Style& style)>;

// Once `command` has been parsed, `action` is the chosen one. Returns `command`.
CLI::App* on_command(CLI::App* command, Action& chosen, Action action);
// A command without arguments that shows the response to a GET.
CLI::App* add_get_command(CLI::App& parent, Action& chosen, const char* name, const char* help, const char* path,
                          Render render);
// A command that only has other commands below it. Without a footer of its own, it has its parent's.
CLI::App* add_noun(CLI::App& parent, const char* name, const char* help, const char* footer = nullptr);

// Adds commands to `app`. When one is parsed, it puts what to do into `chosen`.
void add_node_commands(CLI::App& app, Action& chosen);
void add_cluster_commands(CLI::App& app, Action& chosen);
void add_membership_commands(CLI::App& app, Action& chosen);
void add_bucket_commands(CLI::App& app, Action& chosen);
void add_replication_commands(CLI::App& app, Action& chosen);
void add_key_commands(CLI::App& app, Action& chosen);
void add_user_commands(CLI::App& app, Action& chosen);
void add_kms_commands(CLI::App& app, Action& chosen);
void add_webhook_commands(CLI::App& app, Action& chosen);
void add_device_commands(CLI::App& app, Action& chosen);
void add_volume_commands(CLI::App& app, Action& chosen);
void add_snapshot_commands(CLI::App& app, Action& chosen);
void add_target_commands(CLI::App& app, Action& chosen);
void add_gateway_commands(CLI::App& app, Action& chosen);
void add_console_commands(CLI::App& app, Action& chosen);
void add_migrate_commands(CLI::App& app, Action& chosen);
// "load" and "volume latency". After add_volume_commands().
void add_load_commands(CLI::App& app, Action& chosen);
// "share", and "password" below "user". After add_user_commands().
void add_share_commands(CLI::App& app, Action& chosen);
// "cluster recover" and "cluster readdress", below "cluster".
void add_recovery_commands(CLI::App& cluster, Action& chosen);
// "show" for the nouns whose list says all there is. After the others.
void add_show_commands(CLI::App& app, Action& chosen);
// "cluster rotate-keys", below "cluster".
void add_rotation_command(CLI::App& cluster, Action& chosen);
// "check scrub", below "check".
void add_scrub_command(CLI::App& check, Action& chosen);
void add_repairs_command(CLI::App& check, Action& chosen);
// Before a pool goes down to one replica: repairs corruption that nothing has found yet, while other copies exist.
std::expected<void, Failure> scrub_before_last_copy(Session& session, const std::string& pool);
// "volume stats" and "volume limit", below "volume".
void add_activity_commands(CLI::App& volume, Action& chosen);
// "volume import" and "volume export", below "volume".
void add_image_commands(CLI::App& volume, Action& chosen);
void add_volume_salvage_command(CLI::App& volume, Action& chosen);

// An option whose text, even an empty one, becomes a member of `body`, which must outlive the parsing.
CLI::Option* add_member_option(CLI::App& command, const char* option, nlohmann::json& body, const char* member,
                               const char* help);

// Calls `render(answer, style)` for people, and gives the answer as it is with --json.
std::expected<std::string, Failure> show(const Session& session, const AdminClient::Answer& answer,
                                         const Render& render);

// Members of an answer; what is missing or of another type (a newer node) reads as "" and 0 and never throws.
// Texts come as printable() makes them, since users and hosts choose many of them.
std::string text_of(const nlohmann::json& object, const char* name);
std::string text_or(const nlohmann::json& object, const char* name, const char* fallback);
uint64_t number_of(const nlohmann::json& object, const char* name);
double real_of(const nlohmann::json& object, const char* name);
bool is_set(const nlohmann::json& object, const char* name);
// The list under `name`, or an empty one.
const nlohmann::json& list_of(const nlohmann::json& object, const char* name);
// The texts in the list under `name`.
std::vector<std::string> texts_of(const nlohmann::json& object, const char* name);
// The object under `name`, or an empty one.
const nlohmann::json& part_of(const nlohmann::json& object, const char* name);

// Renders one sentence, with the texts of the members in place of its "{}".
template <typename... Names>
Render saying(const char* sentence, Names... members) {
  return [sentence, members...]([[maybe_unused]] const nlohmann::json& answer, const Style& /*style*/) {
    return fmt::format(fmt::runtime(sentence), text_of(answer, members)...) + "\n";
  };
}

// "NAME=VALUE" for each label.
std::vector<std::string> label_pairs(const nlohmann::json& resource);
// A line "label NAME=VALUE" for each label, with the word padded to `width`.
std::string render_labels(const nlohmann::json& resource, size_t width);

// Where the API has a volume.
std::string volume_path(std::string_view name);
// Succeeds without the question if nobody can answer it, or with --yes.
std::expected<void, Failure> confirm_if_asking(const Session& session, std::string_view question);

// A size that somebody has typed; else a failure that says what one looks like.
std::expected<uint64_t, Failure> size_of(std::string_view text);
// What was parsed from an option, or a failure that names the option.
template <typename T>
std::expected<T, Failure> option_value(std::string_view option, const Result<T>& parsed) {
  if (parsed) return *parsed;
  return wrong_usage(std::string(option) + ": " + parsed.error().message());
}
// The one device that a path, an id or the beginning of an id stands for.
std::expected<nlohmann::json, Failure> find_device(const Session& session, const std::string& name,
                                                   const std::string& node = {});

// For tests: what people see of answers.
std::string render_status(const nlohmann::json& answer, const Style& style);
std::string render_devices(const nlohmann::json& answer, const Style& style);
std::string render_device_check(const nlohmann::json& answer, const Style& style);
std::string render_health(const nlohmann::json& answer, const Style& style);
std::string render_nodes(const nlohmann::json& answer, const Style& style);
std::string render_config(const nlohmann::json& answer, const Style& style);
std::string render_orphans(const nlohmann::json& answer, const Style& style);
std::string render_lost(const nlohmann::json& answer, const Style& style);
std::string render_scrub(const nlohmann::json& answer, const Style& style);
std::string render_buckets(const nlohmann::json& answer, const Style& style);
std::string render_bucket(const nlohmann::json& answer, const Style& style);
std::string render_keys(const nlohmann::json& answer, const Style& style);
std::string render_new_key(const nlohmann::json& answer, const Style& style);
std::string render_users(const nlohmann::json& answer, const Style& style);
std::string render_user(const nlohmann::json& user, const Style& style);
std::string render_encryption_keys(const nlohmann::json& answer, const Style& style);
std::string render_webhooks(const nlohmann::json& answer, const Style& style);
std::string render_volumes(const nlohmann::json& answer, const Style& style);
std::string render_volume(const nlohmann::json& answer, const Style& style);
// Rates between two answers of /v1/activity/volumes.
nlohmann::json rates_between(const nlohmann::json& before, const nlohmann::json& after);
std::string render_rates(const nlohmann::json& rates, const Style& style);
// "5000 operations/s (10000 for a second), 200 MiB/s"; "" if there are none.
std::string limits_of(const nlohmann::json& volume);
std::string render_snapshots(const nlohmann::json& answer, const Style& style);
std::string render_targets(const nlohmann::json& answer, const Style& style);
std::string render_gateway_list(const nlohmann::json& answer, const Style& style);

// A script for bash that completes the commands and options of `app`.
std::string bash_completion(const CLI::App& app);

// A member with Unix nanoseconds, in local time.
inline std::string date_of(const nlohmann::json& object, const char* name) {
  return local_time(static_cast<int64_t>(number_of(object, name)));
}
// The same, or `fallback` for 0 and null.
inline std::string date_or(const nlohmann::json& object, const char* name, const char* fallback) {
  return number_of(object, name) == 0 ? fallback : date_of(object, name);
}
// When a bucket, a volume or a snapshot was made.
inline std::string created_of(const nlohmann::json& object) { return date_of(object, "created_unix_ns"); }

}  // namespace cairn::cli
