// remote list, create, show, check, set, remove.
#include <fmt/format.h>
#include <unistd.h>

#include <utility>

#include "base/printable.h"
#include "base/units.h"
#include "base/utf8.h"
#include "cli/backup/fields.h"
#include "cli/backup/key_file.h"
#include "cli/backup/options.h"
#include "cli/input.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr size_t kMaxRemoteCaFileBytes = 32 * kKiB;

std::string take_remote_path(json& body) { return "/v1/remotes/" + percent_encode(take_member(body, "name")); }

std::string remote_rate_text(const json& remote) {
  const uint64_t rate = number_of(remote, "rate_limit_bytes_per_second");
  return rate == 0 ? "none" : format_size(rate) + "/s";
}

std::string render_remote(const json& remote, const Style& style) {
  return field_line("remote", style(Tone::strong, text_of(remote, "name"))) +
         field_line("url", text_of(remote, "url")) + field_line("region", text_of(remote, "region")) +
         field_line("access key", text_of(remote, "access_key")) +
         field_line("backup key",
                    is_set(remote, "has_key") ? "yes" : "none: only for bucket replication; add one with --key-file") +
         field_line("own CA", is_set(remote, "has_ca_certificate") ? "yes" : "") +
         field_line("proxy", is_set(remote, "has_proxy") ? "yes" : "") +
         field_line("rate limit", remote_rate_text(remote)) + field_line("created", created_of(remote));
}

std::string render_remote_list(const json& answer, const Style& style) {
  Table table({"REMOTE", "BACKUP KEY", "RATE LIMIT", "URL"});
  for (const json& remote : list_of(answer, "remotes")) {
    table.add({{text_of(remote, "name"), Tone::strong},
               std::string(is_set(remote, "has_key") ? "yes" : "none"),
               remote_rate_text(remote),
               text_of(remote, "url")});
  }
  return table.render_or("no remotes; see: cairn remote create --help\n", style);
}

std::string render_remote_check(const json& answer, const Style& style) {
  const uint64_t days = number_of(answer, "object_lock_days");
  const std::string mode = text_of(answer, "object_lock_mode");
  std::string lock =
      days == 0 ? "off: these credentials may be able to destroy the backups" : fmt::format("{} days", days);
  if (mode == "compliance") lock += " in compliance mode";
  if (mode == "governance") lock += " in governance mode: credentials that may bypass it can destroy the backups";
  if (mode == "unknown") lock = "unknown: to make backups, allow s3:GetBucketObjectLockConfiguration";
  return field_line("access", style(Tone::good, "ok")) +
         field_line("versioning", is_set(answer, "versioning") ? "on" : "off") + field_line("object lock", lock);
}

std::expected<void, Failure> read_remote_inputs(json& body) {
  if (body.contains("ca_file")) {
    const std::string path = take_member(body, "ca_file");
    TRY(const auto certificates, path.empty() ? Printed() : read_text(path, kMaxRemoteCaFileBytes));
    body["ca_certificate"] = certificates;
  }
  if (!body.contains("access_key")) return {};
  const auto secret = system::read_secret_key();
  if (!secret) return wrong_usage(secret.error().message());
  if (!is_utf8(*secret)) return wrong_usage("the secret key is not text in UTF-8");
  body["secret_key"] = *secret;
  return {};
}

// After any other failure, the bucket or the cluster may already depend on the key.
bool leaves_key_unused(const Failure& failure) {
  return failure.exit == Exit::unauthorized || failure.code == "invalid_argument" || failure.code == "not_found" ||
         failure.code == "already_exists" || failure.code == "unsupported";
}

Printed post_remote(const Session& session, const std::string& path, json body) {
  TRY(read_remote_inputs(body));
  if (!body.contains("key_file")) return show(session, session.client.post(path, body), &render_remote);
  const std::string key_path = take_member(body, "key_file");
  TRY(const auto file, read_or_create_key_file(key_path));
  body["key"] = file.key;
  // A saved key suggests a recovery, in which a mistyped prefix must not pass unnoticed.
  const bool expects_repository = !file.is_new && body.contains("name");
  if (expects_repository) body["create"] = false;
  auto answer = session.client.post(path, body);
  if (expects_repository && !answer && answer.error().code == "not_found") {
    body.erase("create");
    answer = session.client.post(path, body);
    if (answer)
      fmt::print(stderr,
                 "cairn: warning: this URL had no backups, so a new repository was started; if you expected some, "
                 "check the bucket and the prefix\n");
  }
  if (!answer && file.is_new) {
    const bool removed = leaves_key_unused(answer.error()) && ::unlink(key_path.c_str()) == 0;
    answer.error().message += removed ? fmt::format(" ({} does not exist, so a new key was tried)", key_path)
                                      : fmt::format(" (keep the new key in {} for the next attempt)", key_path);
  }
  return show(session, answer, [&](const json& remote, const Style& style) {
    return fmt::format(
        "{}\nThe {}key is in {}.\n{}\n", render_remote(remote, style), file.is_new ? "new " : "", printable(key_path),
        style(Tone::warning, "Keep a copy away from this cluster: without it, no backup can be restored."));
  });
}

Printed set_remote(Session& session, json body) {
  const std::string path = take_remote_path(body) + "/update";
  if (body.empty()) return wrong_usage("give a setting to change; see cairn remote set --help");
  const bool changes_access = body.contains("url") || body.contains("access_key");
  Printed printed = post_remote(session, path, std::move(body));
  if (printed && changes_access && !session.json)
    *printed += "A restore uses the old settings until the next backup. Start one: cairn schedule run NAME\n";
  return printed;
}

Printed remove_remote(Session& session, json body) {
  TRY(confirm_if_asking(session,
                        "The cluster forgets this remote's key. Its backups then need your key file. Remove it?"));
  return show(session, session.client.remove(take_remote_path(body)),
              saying("deleted remote {}; the data in its bucket stays", "deleted"));
}

}  // namespace

void add_remote_commands(CLI::App& app, Action& chosen) {
  auto* remote = add_noun(
      app, "remote", "register buckets of other S3 servers, for backups and replication",
      "No backup can be restored without the key file. A remote without one is only for bucket replication.\n\n"
      "Examples:\n  cairn remote create offsite https://s3.example.org/backups --access-key KEY --key-file "
      "offsite.key\n"
      "  cairn remote set offsite --rate-limit 50MB/s");
  const auto named = [&](const char* verb, const char* help, BodyOptions::Run run) {
    BodyOptions options(*remote, chosen, verb, help, std::move(run));
    options.add("name", "name", "NAME", "the remote's name")->required();
    return options;
  };
  add_get_command(*remote, chosen, "list", "list all remotes", "/v1/remotes", &render_remote_list);
  const BodyOptions create =
      named("create", "register an existing bucket; a missing key file gets a new key",
            [](Session& s, json body) { return post_remote(s, "/v1/remotes", std::move(body)); });
  named("show", "show a remote, without its secrets",
        [](Session& s, json body) { return show(s, s.client.get(take_remote_path(body)), &render_remote); });
  named("check", "check the server, the credentials and the key", [](Session& s, json body) {
    return show(s, s.client.post(take_remote_path(body) + "/check", json::object()), &render_remote_check);
  });
  const BodyOptions set = named("set", "change a remote's address, credentials or rate limit", &set_remote);
  named("remove", "forget a remote and its key; the data in its bucket stays", &remove_remote);

  create.add("url", "url", "URL", "http[s]://HOST[:PORT]/BUCKET[/PREFIX]")->required();
  set.add("--url", "url", "URL", "the new address of the same data");
  set.flag("--init", "create", "start a new repository if the bucket has none");
  for (const BodyOptions& options : {create, set}) {
    options.add_connection();
    options.add("--rate-limit", "rate_limit_bytes_per_second", "RATE", "bytes per second for each node; 0: no limit",
                BodyOptions::Type::rate);
  }
  create.command().get_option("--access-key")->required();
}

}  // namespace cairn::cli
