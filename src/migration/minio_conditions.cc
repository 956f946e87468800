#include "migration/minio_conditions.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "access/condition.h"

namespace cairn::migration {
namespace {

using access::Action;
using nlohmann::json;

class NoFacts final : public access::Facts {
 public:
  std::vector<std::string> values(std::string_view /*key*/) const override { return {}; }
};

// MinIO has one set of tags for all condition keys: the request's, the object's, or none.
bool has_request_tags(Action action) {
  return action == Action::put_object || action == Action::put_object_tagging ||
         action == Action::put_object_version_tagging || action == Action::put_object_retention ||
         action == Action::put_object_legal_hold;
}
bool has_object_tags(Action action) {
  return action == Action::get_object || action == Action::get_object_version || action == Action::get_object_tagging ||
         action == Action::get_object_version_tagging || action == Action::delete_object_tagging ||
         action == Action::delete_object_version_tagging;
}

// The key that has, in Cairn, the value which MinIO gives to `key`. Empty: MinIO gives it none.
std::string equivalent_key(const std::string& key, Action action) {
  const std::string name = access::ascii_lower(key);
  const bool lists = action == Action::list_bucket || action == Action::list_bucket_versions ||
                     action == Action::list_bucket_multipart_uploads || action == Action::list_all_my_buckets;
  if (name == "s3:prefix" && !lists) return {};
  if (!name.contains("objecttag/")) return key;
  if (!has_request_tags(action) && !has_object_tags(action)) return {};
  // MinIO accepts no key in lower case, so this replaces no other condition.
  const std::string stem = has_request_tags(action) ? "s3:requestobjecttag" : "s3:existingobjecttag";
  return name.starts_with(stem) ? key : stem + key.substr(key.find('/'));
}

// None: a condition never holds.
std::optional<json> head_for(const json& head, Action action, const std::string& place, Findings& findings) {
  json out = head;
  out.erase("Condition");
  for (const auto& [test, keys] : head.at("Condition").items()) {
    for (const auto& [key, values] : keys.items()) {
      if (has_object_tags(action) && access::ascii_lower(key) == "s3:requestobjecttagkeys") {
        const bool allows = head.at("Effect") == "Allow";
        findings.omit(
            fmt::format("{}: Cairn can't test an existing object's tags by '{}', so for reads and for deleting tags {}",
                        place, key, allows ? "this Allow is left out" : "this Deny applies without that condition"));
        if (allows) return std::nullopt;
      } else if (const std::string name = equivalent_key(key, action); !name.empty()) {
        out["Condition"][test][name] = values;
      } else if (!access::Condition::parse(test, key, values.get<std::vector<std::string>>())
                      .value()
                      .holds(NoFacts(), "")) {
        return std::nullopt;
      }
    }
  }
  return out;
}

}  // namespace

std::vector<StatementPart> split_by_condition_keys(const StatementPart& statement, const std::string& place,
                                                   Findings& findings) {
  if (!statement.head.contains("Condition")) return {statement};
  std::vector<StatementPart> parts;
  for (size_t i = 0; i < access::kActions; ++i) {
    if (!statement.actions[i]) continue;
    const std::optional<json> head = head_for(statement.head, static_cast<Action>(i), place, findings);
    if (!head) continue;
    auto part = std::ranges::find_if(parts, [&](const StatementPart& other) { return other.head == *head; });
    if (part == parts.end()) part = parts.insert(part, StatementPart{.head = *head, .actions = {}});
    part->actions.set(i);
  }
  return parts;
}

}  // namespace cairn::migration
