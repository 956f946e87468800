// replication list, status, enable, disable, allow, retry, resync, pull, cancel-pull.
#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "base/blocking_backoff.h"
#include "base/printable.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/input.h"
#include "cli/noun.h"
#include "cli/objects/object_settings.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr Duration kReplicationPause = milliseconds(500);
// A failover or a restart interrupts the status, and not the work.
constexpr int kToleratedStatusErrors = 60;

struct ReplicationRequest {
  enum class Method : uint8_t { get, post, remove };
  Method method = Method::get;
  std::string route;  // below the bucket's replication
  std::string bucket{};
  json body = json::object();
  bool wait = false;
  bool force = false;
  const char* question = nullptr;
};

std::string replication_backlog_text(const json& status) {
  std::string text = fmt::format("{}{} pending, {} failed", is_set(status, "truncated") ? "at least " : "",
                                 number_of(status, "pending"), number_of(status, "failed"));
  if (is_set(status, "scanning")) {
    const auto scanned = number_of(status, "scanned");
    text += scanned > 0 ? fmt::format("; scanning, {} versions so far", scanned) : "; scanning";
  }
  return text;
}

std::string replication_pull_text(const json& pull) {
  return fmt::format("{} {} versions, {}, from remote {}", is_set(pull, "finished") ? "finished:" : "so far",
                     number_of(pull, "versions"), format_size(number_of(pull, "bytes")), text_of(pull, "remote"));
}

bool pull_found_nothing(const json& pull) {
  return is_set(pull, "finished") && number_of(pull, "versions") + number_of(pull, "failed") == 0;
}

std::string render_replication_status(const json& status, const Style& style) {
  std::string out = labelled("bucket", text_of(status, "bucket"));
  if (is_set(status, "configured")) {
    out += labelled("remote", text_of(status, "remote"));
    out += labelled("covers",
                    is_set(status, "covers_all")
                        ? "all objects"
                        : "some objects: its rules have filters, or leave out existing "
                          "objects, SSE-KMS objects or replicas from another cluster; or the audit has an error");
    out += labelled("versions", replication_backlog_text(status));
  } else {
    const std::string allowed = text_of(status, "allowed_remote");
    out += labelled("remote", allowed.empty() ? "none" : "none; rules may name arn:aws:s3:::" + allowed);
  }
  if (number_of(status, "pending") > 0) out += labelled("oldest", date_of(status, "oldest_pending_unix_ns"));
  if (const std::string error = text_of(status, "last_error"); !error.empty())
    out += labelled("error", style(Tone::warning, error));
  for (const json& failure : list_of(status, "failures"))
    out += labelled("failed", fmt::format("{}: {}", text_of(failure, "key"), text_of(failure, "error")));
  const json& pull = part_of(status, "pull");
  if (!pull.empty()) out += labelled("pull", replication_pull_text(pull));
  if (pull_found_nothing(pull))
    out += labelled("warning", style(Tone::warning, "the pull found no objects; check the remote's bucket and prefix"));
  if (const std::string obstacle = text_of(pull, "obstacle"); !obstacle.empty()) out += labelled("waiting", obstacle);
  if (number_of(pull, "ambiguous") > 0)
    out += labelled(
        "ambiguous",
        style(Tone::warning, fmt::format("check the current versions of {} keys that reached the remote "
                                         "out of order or were edited there, which the nodes' logs name; first '{}'",
                                         number_of(pull, "ambiguous"), text_of(pull, "first_ambiguous"))));
  if (number_of(pull, "failed") > 0)
    out += labelled("not pulled",
                    style(Tone::bad, fmt::format("{} versions, which the nodes' logs name; first {}",
                                                 number_of(pull, "failed"), text_of(pull, "first_failure"))));
  return out;
}

std::string render_replication_list(const json& answer, const Style& style) {
  Table table({{"BUCKET"}, {"REMOTE"}, {"COVERS"}, {"VERSIONS"}, {"ERROR"}});
  for (const json& status : list_of(answer, "buckets")) {
    const bool sends = is_set(status, "configured");
    table.add({{text_of(status, "bucket"), Tone::strong},
               sends ? text_of(status, "remote") : "-",
               std::string(!sends                         ? "none"
                           : is_set(status, "covers_all") ? "all"
                                                          : "some"),
               sends ? replication_backlog_text(status) : "-",
               {text_of(status, "last_error"), Tone::warning}});
  }
  return table.render_or("no buckets\n", style);
}

AdminClient::Answer follow_replication(Session& session, const std::string& path, bool pulls, json status) {
  const system::ProgressLine progress(!session.json);
  std::string last_obstacle;
  uint64_t most_pending = 1;
  BlockingBackoff backoff({kReplicationPause}, BlockingBackoff::kForever);
  for (int errors = 0;;) {
    const json& pull = part_of(status, "pull");
    const uint64_t pending = number_of(status, "pending");
    if (pulls ? pull.empty() : !is_set(status, "configured"))
      return std::unexpected(Failure{Exit::error, "condition_failed",
                                     pulls ? "the pull was cancelled" : "the bucket has no enabled replication rule"});
    if (pulls ? is_set(pull, "finished") : pending == 0 && !is_set(status, "scanning")) break;
    const std::string obstacle = pulls ? text_of(pull, "obstacle") : text_of(status, "last_error");
    if (!session.json && !obstacle.empty() && std::exchange(last_obstacle, obstacle) != obstacle) {
      progress.show("");
      fmt::print(stderr, "still trying: {}\n", obstacle);
    }
    most_pending = std::max(most_pending, pending);
    progress.show(
        pulls ? replication_pull_text(pull)
              : fmt::format("{}  {}", bar(most_pending - pending, most_pending, 20), replication_backlog_text(status)));
    backoff.wait();
    AdminClient::Answer next = session.client.get(path);
    errors = next ? 0 : errors + 1;
    if (!next && (errors > kToleratedStatusErrors || next.error().exit == Exit::not_found)) return next;
    if (next) status = *std::move(next);
  }
  if (number_of(pulls ? part_of(status, "pull") : status, "failed") > 0) session.exit = Exit::error;
  // With nothing pending or failed, an error is that of the audit.
  if (!pulls && !text_of(status, "last_error").empty()) session.exit = Exit::error;
  if (pulls && pull_found_nothing(part_of(status, "pull"))) session.exit = Exit::error;
  return status;
}

// A request for a pull that is running only joins it, and that one may have passed keys that have changed since.
std::expected<void, Failure> await_running_pull(Session& session, const std::string& path,
                                                const ReplicationRequest& request) {
  const AdminClient::Answer status = session.client.get(path);
  // The pull creates a missing bucket.
  if (!status && status.error().exit == Exit::not_found) return {};
  if (!status) return std::unexpected(status.error());
  const json& pull = part_of(*status, "pull");
  if (pull.empty() || is_set(pull, "finished") || text_of(pull, "remote") != text_of(request.body, "remote")) return {};
  // The node then refuses the request. Following that pull would undo a restore to an earlier date.
  if (is_set(pull, "dated")) return {};
  if (!request.wait) {
    fmt::print(stderr, "this pull is already running, and may miss what has reached the remote since it began\n");
    return {};
  }
  if (!session.json) fmt::print(stderr, "a pull is already running; another follows it, for what it has missed\n");
  const Exit before = session.exit;
  const AdminClient::Answer ended = follow_replication(session, path, true, *status);
  session.exit = before;
  if (!ended) return std::unexpected(ended.error());
  return {};
}

Printed send_replication_request(Session& session, const ReplicationRequest& request) {
  if (session.asks && request.question != nullptr)
    TRY(confirm(fmt::format("Bucket {} {} Continue?", printable(request.bucket), request.question)));
  const std::string path = fmt::format("/v1/buckets/{}/replication", percent_encode(request.bucket));
  using Method = ReplicationRequest::Method;
  if (request.method == Method::post && request.route == "/pull") TRY(await_running_pull(session, path, request));
  AdminClient::Answer answer = request.method == Method::get ? session.client.get(path)
                               : request.method == Method::post
                                   ? session.client.post(path + request.route, request.body)
                                   : session.client.remove(path + request.route + (request.force ? "?force=true" : ""));
  if (answer && request.wait) answer = follow_replication(session, path, request.route == "/pull", *answer);
  auto printed = show(session, answer, &render_replication_status);
  if (printed && !session.json && request.method == Method::post && request.route.empty())
    *printed +=
        "Versioning is on: deleted and replaced objects keep their space until a lifecycle rule expires noncurrent "
        "versions\n";
  if (printed && !session.json && request.method != Method::get && request.route.empty())
    *printed += request.method == Method::post
                    ? "A restore uses these settings once the configuration is backed up; see cairn backup status\n"
                    : "A restore uses the old settings until the next backup. Start one: cairn schedule run NAME\n";
  return printed;
}

// One of the commands about a single bucket.
struct ReplicationCommand {
  CLI::App* app;
  std::shared_ptr<ReplicationRequest> request;

  ReplicationCommand with_remote() const {
    add_member_option(*app, "--remote", request->body, "remote", "a name from 'cairn remote list'")
        ->required()
        ->type_name("NAME");
    return *this;
  }
  ReplicationCommand with_wait() const {
    app->add_flag("--wait", request->wait,
                  "show the progress until nothing is pending; exit 1 if versions failed or the audit has an error");
    return *this;
  }
};

}  // namespace

void add_replication_commands(CLI::App& app, Action& chosen) {
  const Noun noun(app, chosen, "replication", "/v1/replication", "",
                  "copy buckets to a remote as they change, and pull them back",
                  "Examples:\n  cairn replication enable photos --remote photos-copy --wait\n"
                  "  cairn replication pull photos --remote photos-copy");
  noun.add("list", "list all buckets with their remotes and backlogs", noun.list(&render_replication_list));
  using Method = ReplicationRequest::Method;
  const auto add = [&](const char* name, Method method, const char* route, const char* help) {
    const auto request = std::make_shared<ReplicationRequest>(ReplicationRequest{method, route});
    auto* command = noun.add(name, help, [request](Session& s) { return send_replication_request(s, *request); });
    command->add_option("bucket", request->bucket, "the bucket's name")->required()->type_name("BUCKET");
    return ReplicationCommand{command, request};
  };
  add("status", Method::get, "", "show what is pending, what has failed and why").with_wait();
  const auto enable = add("enable", Method::post, "", "enable versioning, and replicate all objects, existing ones too")
                          .with_remote()
                          .with_wait();
  enable.request->question = "will keep old versions, and one rule will replace its replication rules.";
  add_member_flag(*enable.app, "--no-delete-markers", enable.request->body, "delete_markers",
                  "deleted objects stay visible at the remote", false);
  const auto disable =
      add("disable", Method::remove, "", "remove a bucket's rules and its right to the remote; replicas stay");
  disable.request->question = "will send nothing more, not even what is pending.";
  disable.app->add_flag("--force", disable.request->force, "also if lifecycle rules could then expire unsent versions");
  add("allow", Method::post, "/allow", "let a bucket's owner name a remote in PutBucketReplication").with_remote();
  add("retry", Method::post, "/retry", "send the failed versions again now").with_wait();
  add("resync", Method::post, "/resync", "check all versions, and send those that the remote lacks").with_wait();
  const auto pull =
      add("pull", Method::post, "/pull", "copy a remote's versions into a bucket, which is created if missing")
          .with_remote();
  pull.request->wait = true;
  pull.app->add_flag_callback(
      "--no-wait", [request = pull.request] { request->wait = false; }, "return once the pull has started");
  add("cancel-pull", Method::remove, "/pull", "stop a pull; the versions that have arrived stay");
}

}  // namespace cairn::cli
