// Every request is first sent as a dry run, so that the whole plan is known before anything changes.
#include "cli/commands.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "base/printable.h"
#include "base/units.h"
#include "cli/input.h"
#include "cli/migration/minio_export.h"
#include "system/terminal.h"

namespace cairn::cli {
namespace {

constexpr ZipLimits kExportLimits{.files = 200'000, .file_bytes = 32 * kMiB, .total_bytes = 128 * kMiB};

struct MigrateOptions {
  std::vector<std::string> archives;
  std::string root_user;
  std::vector<std::string> cors_origins;
  json pool = json::object();
  bool dry_run = false;
};

// Empty: it is valid.
std::string check_cors_origin(const std::string& origin) {
  const auto is_plain = [](char c) { return c > ' ' && c <= '~' && !std::string_view("<>&?").contains(c); };
  if (!origin.empty() && std::ranges::count(origin, '*') <= 1 && std::ranges::all_of(origin, is_plain)) return {};
  return "an origin reads like https://app.example.org, and has at most one *";
}

Result<ExportItems> read_export(const std::string& path, const MigrateOptions& options) {
  TRY(const ZipFiles files, read_zip(path, kExportLimits));
  return is_iam_export(files) ? read_iam_export(files, options.root_user)
                              : read_bucket_export(files, options.cors_origins);
}

std::expected<ExportItems, Failure> read_exports(const MigrateOptions& options) {
  ExportItems all;
  std::set<std::pair<std::string, std::string>> seen;
  for (const std::string& path : options.archives) {
    const auto failure = [&](Errc code, std::string_view why) {
      return Failure{Exit::error, std::string(errc_name(code)), fmt::format("{}: {}", path, why)};
    };
    Result<ExportItems> items = read_export(path, options);
    if (!items) return failure(items.code(), items.error().message());
    for (ExportItem& item : *items) {
      if (!item.request.is_null() && !seen.emplace(item.kind, item.name).second)
        return failure(Errc::invalid_argument,
                       fmt::format("the {} '{}' is in another archive too", item.kind, item.name));
      if (item.kind == "bucket" && !item.request.is_null()) item.request.update(options.pool);
      all.push_back(std::move(item));
    }
  }
  return all;
}

// `flattened`: the policies of each group that is skipped, which its members get as their own.
ExportItem item_to_send(ExportItem item, const std::map<std::string, json>& flattened) {
  for (const std::string& group : item.groups) {
    if (const auto found = flattened.find(group); found != flattened.end()) {
      item.request["policies"].update(found->second);
    } else {
      item.request["groups"].push_back(group);
    }
  }
  if (item.request.dump().size() > kMaxMigrationRequestBytes) {
    item.omissions = {
        fmt::format("its policies or settings have more than {} bytes together; if it was migrated "
                    "before, it keeps the earlier ones",
                    kMaxMigrationRequestBytes)};
    item.request = nullptr;
  }
  return item;
}

AdminClient::Answer send_item(const Session& session, const ExportItem& item, bool user_is_skipped, bool dry_run) {
  json step = {{"change", item.omissions.empty() && !user_is_skipped ? "none" : "skip"},
               {"replaced", json::array()},
               {"omissions", json::array()},
               {"notes", json::array()}};
  if (user_is_skipped) {
    step["omissions"].push_back(fmt::format("its user '{}' is skipped", item.user));
  } else if (!item.request.is_null()) {
    json request = item.request;
    request["dry_run"] = dry_run;
    TRY(const auto answer, session.client.post("/v1/migrate/minio/" + item.kind, request));
    step.update(answer);
  }
  step["kind"] = item.kind;
  step["name"] = item.name;
  for (const std::string& omission : item.omissions) step["omissions"].push_back(omission);
  for (const std::string& note : item.notes) step["notes"].push_back(note);
  return step;
}

// The step of each item.
AdminClient::Answer send_items(const Session& session, const ExportItems& items, bool dry_run) {
  const system::ProgressLine progress(!session.json);
  json steps = json::array();
  std::set<std::string> skipped_users;
  std::map<std::string, json> flattened;
  for (const ExportItem& item : items) {
    progress.show(fmt::format("{} {} of {}", dry_run ? "checking" : "migrating", steps.size() + 1, items.size()));
    auto step = send_item(session, item_to_send(item, flattened),
                          !item.user.empty() && skipped_users.contains(item.user), dry_run);
    if (!step) {
      step.error().message = fmt::format("{} '{}': {}; {}", item.kind, item.name, step.error().message,
                                         dry_run ? "nothing was changed" : "run the command again to migrate the rest");
      return step;
    }
    if (item.kind == "user" && (*step)["change"] == "skip") skipped_users.insert(item.name);
    if (item.kind == "group" && (*step)["change"] == "skip") flattened[item.name] = part_of(item.request, "policies");
    steps.push_back(*std::move(step));
  }
  return steps;
}

size_t count_changes(const json& steps, const char* change) {
  return std::ranges::count_if(steps, [&](const json& step) { return step["change"] == change; });
}

size_t count_omissions(const json& steps) {
  size_t count = 0;
  for (const json& step : steps) count += list_of(step, "omissions").size();
  return count;
}

std::string render_findings(const json& steps, const char* list, std::string_view heading) {
  std::string out;
  for (const json& step : steps) {
    for (const std::string& text : texts_of(step, list))
      out += fmt::format("  {} {}: {}\n", text_of(step, "kind"), text_of(step, "name"), text);
  }
  return out.empty() ? "" : fmt::format("{}\n{}\n", heading, out);
}

std::string render_migration_plan(const json& steps, const Style& style) {
  Table table({"KIND", "NAME", "CHANGE"});
  for (const json& step : steps) {
    const std::string change = text_of(step, "change");
    if (change == "none") continue;
    const auto replaced = list_of(step, "replaced").get<std::vector<std::string>>();
    table.add({text_of(step, "kind"),
               {text_of(step, "name"), Tone::strong},
               {replaced.empty() ? change : printable(fmt::format("{}: {}", change, fmt::join(replaced, ", "))),
                change == "create" ? Tone::plain : Tone::warning}});
  }
  return (count_changes(steps, "none") == steps.size() ? "" : table.render(style) + "\n") +
         render_findings(steps, "notes", "Notes:") +
         render_findings(steps, "omissions", style(Tone::warning, "What Cairn can't take:"));
}

// Why the plan needs consent; empty if it only adds.
std::string consent_reason(const json& steps) {
  std::vector<std::string> reasons;
  if (count_omissions(steps) > 0) reasons.emplace_back("leaves out what Cairn can't take");
  if (count_changes(steps, "update") + count_changes(steps, "remove") > 0) reasons.emplace_back("changes what exists");
  return fmt::format("{}", fmt::join(reasons, " and "));
}

std::string migration_json(const json& steps, const std::vector<std::string>& notes, bool applied) {
  return json{{"applied", applied}, {"items", steps}, {"notes", notes}}.dump(2) + "\n";
}

Printed migrate_minio(Session& session, const MigrateOptions& options) {
  TRY(const auto items, read_exports(options));
  TRY(const auto plan, send_items(session, items, true));
  const std::vector<std::string> notes = notes_on_buckets(items);
  // Now, so that it is seen before the question and before any change.
  if (!session.json) fmt::print("{}", render_migration_plan(plan, session.style));
  if (!session.json && !notes.empty()) fmt::print("For all buckets:\n  {}\n\n", fmt::join(notes, "\n  "));
  std::fflush(stdout);

  const bool is_done = count_changes(plan, "none") + count_changes(plan, "skip") == plan.size();
  if (options.dry_run)
    return session.json ? migration_json(plan, notes, false) : "This was a dry run; nothing was changed.\n";
  if (is_done) return session.json ? migration_json(plan, notes, true) : "There is nothing to change.\n";
  if (const std::string reason = consent_reason(plan); !reason.empty() && session.asks) {
    TRY(confirm(fmt::format("This migration {}. Go on?", reason)));
  } else if (!reason.empty() && !session.agreed) {
    if (session.json) fmt::print("{}", migration_json(plan, notes, false));
    return wrong_usage(fmt::format("nothing was changed: this migration {}; add --yes to confirm", reason));
  }

  TRY(const auto steps, send_items(session, items, false));
  if (session.json) return migration_json(steps, notes, true);
  json surprises = json::array();
  for (size_t i = 0; i < steps.size(); ++i) {
    if (steps[i]["omissions"] != plan[i]["omissions"]) surprises.push_back(steps[i]);
  }
  return render_findings(surprises, "omissions", session.style(Tone::warning, "Different from the plan:")) +
         fmt::format(
             "Created {}, updated {}, removed {}, skipped {}. Objects are not part of an export: copy them with "
             "rclone, with a key of this cluster (cairn key create --user admin).\n",
             count_changes(steps, "create"), count_changes(steps, "update"), count_changes(steps, "remove"),
             count_changes(steps, "skip"));
}

}  // namespace

void add_migrate_commands(CLI::App& app, Action& chosen) {
  auto* migrate =
      add_noun(app, "migrate", "take over the users, groups, keys, policies and bucket settings of another system");
  const auto options = std::make_shared<MigrateOptions>();
  auto* minio = migrate->add_subcommand("minio", "from the archives that MinIO's mc exports; objects are not copied");
  minio->add_option("archives", options->archives, "of mc admin cluster iam export and mc admin cluster bucket export")
      ->required()
      ->type_name("ZIP");
  minio->add_flag("--dry-run", options->dry_run, "only list the changes, and what Cairn can't take");
  minio
      ->add_option("--root-user", options->root_user,
                   "MinIO's root user, whose service accounts become the administrator's keys")
      ->type_name("NAME");
  minio
      ->add_option("--cors-origin", options->cors_origins,
                   "the origins of web pages that MinIO allowed, with commas; its default is *")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(&check_cors_origin)
      ->type_name("ORIGINS");
  add_member_option(*minio, "--pool", options->pool, "pool", "the pool of new buckets; default: the default pool")
      ->type_name("NAME");
  minio->footer(
      "The plan is listed first. One that leaves something out, or changes what exists, needs your consent or --yes.\n"
      "The command can be repeated.\n\n"
      "Example:\n  mc admin cluster iam export old\n  mc admin cluster bucket export old\n"
      "  cairn migrate minio old-iam-info.zip old-bucket-metadata.zip");
  on_command(minio, chosen, [options](Session& s) { return migrate_minio(s, *options); });
}

}  // namespace cairn::cli
