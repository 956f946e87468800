#include "access/policy_review.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <bitset>
#include <nlohmann/json.hpp>

#include "access/arn.h"
#include "access/policy.h"

namespace cairn::access {
namespace {

using ActionSet = std::bitset<kActions>;

// Who is denied the first action still reaches the same thing through the second.
struct Bypass {
  Action denied;
  Action open;
  std::string_view request = "a request with a version id";
};
constexpr Bypass kBypasses[] = {
    {Action::get_object, Action::get_object_version},
    {Action::delete_object, Action::delete_object_version},
    {Action::get_object_acl, Action::get_object_version_acl},
    {Action::put_object_acl, Action::put_object_version_acl},
    {Action::get_object_tagging, Action::get_object_version_tagging},
    {Action::put_object_tagging, Action::put_object_version_tagging},
    {Action::delete_object_tagging, Action::delete_object_version_tagging},
    {Action::get_object_attributes, Action::get_object_version_attributes},
    {Action::get_object_version, Action::get_object, "a request for the current version"},
    {Action::list_bucket, Action::list_bucket_versions, "a listing of versions"},
    {Action::list_bucket_versions, Action::list_bucket, "a listing of current objects"},
};

// Stand-ins that no policy spells out, so that only a wildcard or the same variable matches them.
constexpr std::string_view kSomeUser = "\x01";
constexpr char kSomeText = '\x02';

// A resource that stands for all that the pattern matches.
std::string example_of(std::string_view pattern) {
  std::string example;
  while (!pattern.empty()) {
    const size_t end = pattern.starts_with("${") ? pattern.find('}') : std::string_view::npos;
    if (end == std::string_view::npos) {
      example += pattern.front() == '*' || pattern.front() == '?' ? kSomeText : pattern.front();
    } else {
      example += end == 3 ? pattern.substr(2, 1) : kSomeUser;
    }
    pattern.remove_prefix(end == std::string_view::npos ? 1 : end + 1);
  }
  return example;
}

bool can_name_object(std::string_view path) { return path.contains('/') || path.contains('*'); }

ActionSet set_of(Action action) { return ActionSet().set(static_cast<size_t>(action)); }

// "s3:ListBucket, s3:DeleteBucket and 30 more actions"
std::string describe_actions(const ActionSet& actions) {
  constexpr size_t kShown = 3;
  const ActionSet best_known = actions & (set_of(Action::list_bucket) | set_of(Action::get_object));
  std::vector<std::string_view> names;
  for (const ActionSet& part : {best_known, actions & ~best_known}) {
    for (size_t i = 0; i < kActions && names.size() < kShown; ++i) {
      if (part[i]) names.push_back(action_info(static_cast<Action>(i)).name);
    }
  }
  const size_t more = actions.count() - names.size();
  return fmt::format("{}{}", fmt::join(names, ", "), more == 0 ? "" : fmt::format(" and {} more", more));
}

std::vector<std::string> strings_in(const nlohmann::json& value) {
  std::vector<std::string> strings;
  for (const nlohmann::json& item : value.is_array() ? value : nlohmann::json::array({value})) {
    if (item.is_string()) strings.push_back(item.get<std::string>());
  }
  return strings;
}

// A statement, with what its parsed form no longer says.
struct WrittenStatement {
  const Statement* parsed = nullptr;
  size_t number = 0;
  bool not_action = false;
  std::vector<std::string> action_names;  // in lower case
  ActionSet spelt_out;                    // named without a wildcard
  std::vector<std::string> paths;         // of its S3 resources
  nlohmann::json conditions;

  // Its resources are those that it keeps from the principal.
  bool withholds() const { return parsed->allows == parsed->not_resource; }
  bool names(std::string_view resource) const {
    return std::ranges::any_of(parsed->resources, [&](const Pattern& one) { return one.matches(resource, kSomeUser); });
  }
};

WrittenStatement as_written(const Statement& parsed, const nlohmann::json& source, size_t number) {
  WrittenStatement out;
  out.parsed = &parsed;
  out.number = number;
  out.not_action = source.contains("NotAction");
  out.conditions = source.value("Condition", nlohmann::json::object());
  for (const std::string& name : strings_in(source[out.not_action ? "NotAction" : "Action"]))
    out.action_names.push_back(ascii_lower(name));
  for (size_t i = 0; i < kActions && !out.not_action; ++i)
    out.spelt_out[i] = std::ranges::count(out.action_names, ascii_lower(action_info(static_cast<Action>(i)).name)) > 0;
  for (const std::string& resource : strings_in(source[parsed.not_resource ? "NotResource" : "Resource"])) {
    if (const std::string_view path = s3_path_in(resource); !path.empty()) out.paths.emplace_back(path);
  }
  return out;
}

bool binds_principals_of(const Statement& wide, const Statement& narrow) {
  const auto includes = [](const Statement& all, const Statement& some) {
    const auto is_named = [&](const std::string& user) { return std::ranges::count(all.users, user) > 0; };
    return all.everyone || (!some.everyone && std::ranges::all_of(some.users, is_named));
  };
  if (wide.not_principal) return narrow.not_principal && includes(narrow, wide);
  return narrow.not_principal ? wide.everyone : includes(wide, narrow);
}

class Reviewer {
 public:
  Reviewer(std::vector<WrittenStatement> statements, std::string_view bucket)
      : statements_(std::move(statements)), bucket_(bucket) {
    for (size_t i = 0; i < kActions; ++i) {
      const auto action = static_cast<Action>(i);
      on_objects_[i] = is_about_object(action);
      on_buckets_[i] = !on_objects_[i] && action_info(action).name.starts_with("s3:");
    }
    on_buckets_ &= ~set_of(Action::list_all_my_buckets);
    if (!bucket_.empty()) on_buckets_ &= ~set_of(Action::create_bucket);
  }

  PolicyReview review() && {
    for (const WrittenStatement& statement : statements_) {
      check_bypasses(statement);
      check_actions(statement);
      check_conditions(statement);
      // Such a statement denies all that its author forgot.
      if (!statement.parsed->allows && statement.parsed->not_resource) continue;
      for (const std::string& path : statement.paths) check_resource(statement, path);
      if (!statement.withholds() || !bucket_.empty()) continue;
      for (const std::string& bucket : statement.parsed->buckets)
        review_.protected_buckets.emplace_back(statement.number, bucket);
    }
    return std::move(review_);
  }

 private:
  void warn(const WrittenStatement& statement, std::string_view text) {
    std::string warning = fmt::format("statement {} {}", statement.number, text);
    if (std::ranges::count(review_.warnings, warning) == 0) review_.warnings.push_back(std::move(warning));
  }

  // The actions that the policy allows, or denies, on `resource` to the principals of `statement`.
  ActionSet decided(bool allows, const WrittenStatement& statement, std::string_view resource,
                    bool under_any_condition) const {
    ActionSet actions;
    for (const WrittenStatement& other : statements_) {
      if (other.parsed->allows != allows || !binds_principals_of(*other.parsed, *statement.parsed)) continue;
      if (!under_any_condition && !other.conditions.empty() && other.conditions != statement.conditions) continue;
      if (other.names(resource) != other.parsed->not_resource) actions |= other.parsed->actions;
    }
    return actions;
  }

  void check_bypasses(const WrittenStatement& statement) {
    const Statement& parsed = *statement.parsed;
    if (parsed.allows && !statement.not_action) return;
    const ActionSet refused = parsed.allows ? ~parsed.actions : parsed.actions;
    const std::string any_bucket = bucket_.empty() ? "*" : std::string(bucket_);
    for (const std::string& path : parsed.not_resource ? std::vector{any_bucket, any_bucket + "/*"} : statement.paths) {
      const ActionSet denied = refused | decided(false, statement, example_of(path), false);
      for (const Bypass& bypass : kBypasses) {
        if ((refused & set_of(bypass.denied)).none() || (denied & set_of(bypass.open)).any()) continue;
        if (is_about_object(bypass.denied) ? !can_name_object(path) : path.contains('/')) continue;
        warn(statement,
             fmt::format("{} {} but not {}, so {} gets past it; add that action", parsed.allows ? "excludes" : "denies",
                         action_info(bypass.denied).name, action_info(bypass.open).name, bypass.request));
      }
    }
  }

  void check_actions(const WrittenStatement& statement) {
    const bool lists = (statement.parsed->actions & set_of(Action::list_bucket)).any();
    if (!lists && !statement.not_action && std::ranges::count(statement.action_names, "s3:headbucket") > 0)
      warn(statement, "names s3:HeadBucket, which has no effect: HeadBucket needs s3:ListBucket");
    const ActionSet of_account =
        statement.spelt_out & (set_of(Action::create_bucket) | set_of(Action::list_all_my_buckets));
    if (!bucket_.empty() && of_account.any()) {
      warn(statement, fmt::format("names {}, which only a user's policy decides", describe_actions(of_account)));
    } else if ((of_account & ~decided(statement.parsed->allows, statement, "", true) &
                set_of(Action::list_all_my_buckets))
                   .any()) {
      warn(statement, "names s3:ListAllMyBuckets, which applies only to the resource arn:aws:s3:::*");
    }
  }

  void check_conditions(const WrittenStatement& statement) {
    const ActionSet without_tags = on_buckets_ | set_of(Action::put_object) | set_of(Action::delete_object) |
                                   set_of(Action::delete_object_version);
    for (const auto& [test, keys] : statement.conditions.items()) {
      for (const auto& [key, values] : keys.items()) {
        const auto has_star = [](const std::string& value) { return value.contains('*') && !value.contains("${*}"); };
        if (test.contains("String") && !test.contains("Like") && std::ranges::any_of(strings_in(values), has_star)) {
          warn(statement, fmt::format("compares {} by {}, for which * is no wildcard; use {}", key, test,
                                      test.contains("Not") ? "StringNotLike" : "StringLike"));
        }
        const ActionSet blind = statement.parsed->actions & without_tags & (statement.spelt_out | on_objects_);
        const bool needs_value =
            test.contains("ForAnyValue") ||
            !(test.contains("Not") || test == "Null" || test.contains("IfExists") || test.contains("ForAll"));
        if (needs_value && blind.any() && ascii_lower(key).starts_with("s3:existingobjecttag/")) {
          warn(statement, fmt::format("never applies to {}, whose requests have no {}", describe_actions(blind), key));
        }
      }
    }
  }

  bool can_match_own_bucket(std::string_view path) const {
    const std::string_view name = path.substr(0, path.find('/'));
    const size_t wildcard = name.find_first_of("*$");
    // A "*" also matches slashes, so what follows it may be part of a key.
    const auto pattern = Pattern::parse(
        wildcard == std::string_view::npos ? std::string(name) : std::string(name.substr(0, wildcard)) + "*", {});
    return pattern && pattern->matches(bucket_);
  }

  void check_resource(const WrittenStatement& statement, const std::string& path) {
    if (!bucket_.empty() && !can_match_own_bucket(path)) {
      warn(statement, fmt::format("names arn:aws:s3:::{}, which matches nothing in bucket '{}'", path, bucket_));
    } else if (path.ends_with('/') && !statement.names(example_of(path + "*"))) {
      warn(statement, fmt::format("names arn:aws:s3:::{0}, which matches no key below it; add the resource "
                                  "arn:aws:s3:::{0}*",
                                  path));
    } else if (path.contains('/')) {
      check_bucket_is_named(statement, path);
    } else if (!can_name_object(path)) {
      check_objects_are_named(statement, path);
    }
  }

  void check_bucket_is_named(const WrittenStatement& statement, const std::string& path) {
    const std::string bucket = bucket_.empty() ? path.substr(0, path.find('/')) : std::string(bucket_);
    if (statement.names(example_of(bucket))) return;
    const bool shuts_bucket = statement.withholds() && path.substr(path.find('/')) == "/*";
    // Whoever grants or withholds a prefix by "s3:*" means its listing at most, and not the bucket's settings.
    const ActionSet meant =
        shuts_bucket ? on_buckets_ : on_buckets_ & (statement.spelt_out | set_of(Action::list_bucket));
    const ActionSet missing = statement.parsed->actions & meant &
                              ~decided(!statement.withholds(), statement, example_of(bucket), !shuts_bucket);
    if (missing.none()) return;
    const bool is_prefix = path.substr(path.find('/')) != "/*";
    warn(statement,
         fmt::format("does not {} {} on the bucket, because arn:aws:s3:::{} matches only objects; {} "
                     "arn:aws:s3:::{}",
                     statement.withholds() ? "withhold" : "allow", describe_actions(missing), path,
                     is_prefix ? "add a statement with a condition on s3:prefix for" : "add the resource", bucket));
  }

  void check_objects_are_named(const WrittenStatement& statement, const std::string& bucket) {
    const std::string prefix = bucket + "/";
    const std::string example = example_of(prefix + "*");
    ActionSet missing = statement.parsed->actions & on_objects_;
    for (const WrittenStatement& other : statements_) {
      if (other.withholds() != statement.withholds() || !binds_principals_of(*other.parsed, *statement.parsed))
        continue;
      const auto is_inside = [&](const std::string& path) { return path.starts_with(prefix); };
      if (other.names(example) || std::ranges::any_of(other.paths, is_inside)) missing &= ~other.parsed->actions;
    }
    // "s3:List*" on a bucket is not meant for the parts of uploads.
    missing &= statement.spelt_out | ~set_of(Action::list_multipart_upload_parts);
    if (missing.none()) return;
    warn(statement,
         fmt::format("does not {0} {1} on objects, because arn:aws:s3:::{2} matches only the bucket; add the "
                     "resource arn:aws:s3:::{2}/*",
                     statement.withholds() ? "withhold" : "allow", describe_actions(missing), bucket));
  }

  std::vector<WrittenStatement> statements_;
  std::string_view bucket_;
  ActionSet on_objects_;
  ActionSet on_buckets_;
  PolicyReview review_;
};

}  // namespace

Result<PolicyReview> review_policy(std::string_view text, std::string_view bucket) {
  TRY(const Policy policy, Policy::parse(text, bucket.empty() ? Policy::Kind::identity : Policy::Kind::bucket));
  nlohmann::json sources = nlohmann::json::parse(text, nullptr, false)["Statement"];
  if (!sources.is_array()) sources = nlohmann::json::array({sources});
  std::vector<WrittenStatement> statements;
  statements.reserve(sources.size());
  for (size_t i = 0; i < sources.size(); ++i)
    statements.push_back(as_written(policy.statements()[i], sources[i], i + 1));
  return Reviewer(std::move(statements), bucket).review();
}

}  // namespace cairn::access
