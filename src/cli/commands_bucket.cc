// bucket list, create, remove, show, owner, versioning, quota, policy; for convert, see conversion.h.
#include <fmt/format.h>

#include <memory>

#include "base/printable.h"
#include "cli/commands.h"
#include "cli/input.h"
#include "cli/noun.h"
#include "cli/objects/conversion.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

std::string object_lock_text(const json& lock) {
  if (!is_set(lock, "enabled")) return "off";
  if (text_of(lock, "mode") == "none") return "enabled, without a default retention";
  const bool in_years = number_of(lock, "years") > 0;
  const uint64_t period = number_of(lock, in_years ? "years" : "days");
  return fmt::format("enabled; new objects are in {} mode for {} {}{}", text_of(lock, "mode"), period,
                     in_years ? "year" : "day", period == 1 ? "" : "s");
}

std::string encryption_text(const json& encryption) {
  const std::string key = text_of(encryption, "key");
  return text_of(encryption, "mode") + (key.empty() ? "" : " with key " + key);
}

std::string pool_text(const json& bucket) {
  const std::string pool = text_of(bucket, "pool");
  const std::string index_pool = text_or(bucket, "index_pool", pool.c_str());
  return pool == index_pool ? pool : fmt::format("{}; its index and small objects are in {}", pool, index_pool);
}

std::string index_text(const json& bucket) {
  const uint64_t ranges = number_of(bucket, "index_ranges");
  return ranges == 0 ? "unknown" : fmt::format("{} key range{}", ranges, ranges == 1 ? "" : "s");
}

std::string render_accepted_bucket_loss(const json& answer, const Style& /*style*/) {
  return fmt::format("bucket {}: accepted the loss of {} key ranges\n", text_of(answer, "name"),
                     number_of(answer, "key_ranges"));
}

// Empty: the removal destroys nothing, or will be refused.
std::string bucket_removal_question(const Session& session, const std::string& name, bool lost) {
  if (lost) return fmt::format("Bucket {} may still have objects and incomplete uploads. Remove it?", printable(name));
  const auto bucket = session.client.get("/v1/buckets/" + percent_encode(name));
  if (!bucket || number_of(part_of(*bucket, "usage"), "objects") > 0) return "";
  const auto uploads = number_of(part_of(*bucket, "incomplete_uploads"), "count");
  if (uploads == 0) return "";
  return fmt::format("The incomplete uploads of bucket {} ({}) are deleted with it. Remove it?", printable(name),
                     uploads);
}

}  // namespace

std::string render_buckets(const json& answer, const Style& style) {
  Table table({"BUCKET", "CREATED", "OWNER", "POOL"});
  for (const auto& bucket : list_of(answer, "buckets")) {
    table.add({{text_of(bucket, "name"), Tone::strong},
               created_of(bucket),
               text_of(bucket, "user"),
               text_of(bucket, "pool")});
  }
  return table.render_or("no buckets; create one with: cairn bucket create NAME\n", style);
}

std::string render_bucket(const json& answer, const Style& style) {
  const std::string name = text_of(answer, "name");
  return labelled("bucket", style(Tone::strong, name)) + labelled("owner", text_of(answer, "user")) +
         labelled("created", created_of(answer)) + labelled("created by", text_of(answer, "owner")) +
         labelled("pool", pool_text(answer)) + conversion_line(answer) + usage_lines(answer) +
         labelled("index", index_text(answer)) + labelled("quota", quota_text(answer)) +
         labelled("versioning", text_of(answer, "versioning")) +
         labelled("object lock", object_lock_text(part_of(answer, "object_lock"))) +
         labelled("encryption", encryption_text(part_of(answer, "encryption"))) +
         labelled("policy", is_set(answer, "has_policy") ? "yes; see cairn bucket policy show " + name : "none");
}

void add_bucket_commands(CLI::App& app, Action& chosen) {
  const Noun noun(
      app, chosen, "bucket", "/v1/buckets", "the bucket's name",
      "manage buckets, their owners, quotas, versioning and policies",
      "Examples:\n  cairn bucket create photos --user alice\n  cairn bucket show photos\n"
      "  cairn bucket quota photos --size 500GiB\n  cairn bucket versioning photos enable\n  cairn bucket remove "
      "photos");

  noun.add("list", "list all buckets", noun.list(&render_buckets));

  auto* create = noun.add_named("create", "create a bucket", noun.create(saying("created bucket {}", "name")));
  add_member_option(*create, "--user", noun.body(), "user", "its owner; default: the administrator")->type_name("NAME");
  add_member_option(*create, "--pool", noun.body(), "pool",
                    "the pool that stores it; default: the pool for new buckets")
      ->type_name("NAME");

  // Options are written by the parser after this function has returned, so their values live with the callbacks.
  const auto lost = std::make_shared<bool>(false);
  auto* removal = noun.add_named("remove", "remove an empty bucket", [noun, lost](Session& s) -> Printed {
    if (const std::string question = s.asks ? bucket_removal_question(s, noun.name(), *lost) : ""; !question.empty()) {
      TRY(confirm(question));
    }
    return show(s, s.client.remove(noun.path() + (*lost ? "?lost=true" : "")), saying("deleted bucket {}", "deleted"));
  });
  removal->add_flag("--lost", *lost, "also if its index is unavailable, so that it may not be empty");

  const auto count = std::make_shared<bool>(false);
  auto* info = noun.add_named("show", "show a bucket's owner, usage and settings", [noun, count](Session& s) {
    return show(s, s.client.get(noun.path() + (*count ? "?count=true" : "")), &render_bucket);
  });
  info->add_flag(
      "--count", *count,
      "wait until its objects and bytes are counted, which takes long once for a large bucket of an older release");

  noun.add_named("accept-loss", "stop reporting the keys that the bucket's index has lost",
                 noun.post("/accept-loss", &render_accepted_bucket_loss));

  auto* owner = noun.add_named("owner", "give a bucket to another user; its policy and Swift ACLs stay",
                               noun.post("/owner", saying("bucket {} belongs to {}", "name", "user")));
  add_member_option(*owner, "user", noun.body(), "user", "the new owner")->required()->type_name("USER");

  const auto state = std::make_shared<std::string>();
  auto* versioning = noun.add_named("versioning", "enable or suspend a bucket's versioning", [noun, state](Session& s) {
    noun.body()["versioning"] = *state == "enable" ? "enabled" : "suspended";
    return noun.post("/versioning", saying("versioning of bucket {} is {}", "name", "versioning"))(s);
  });
  versioning->add_option("state", *state, "suspending keeps the versions that exist")
      ->required()
      ->check(CLI::IsMember({"enable", "suspend"}));

  add_convert_command(noun.app(), chosen);
  add_quota_command(noun.app(), chosen);
  add_policy_commands(noun.app(), chosen,
                      "No policy applies to these commands, so they also undo one that locks everybody out.\n\n"
                      "Examples:\n  cairn bucket policy set photos policy.json\n  cairn bucket policy remove photos");
}

}  // namespace cairn::cli
