#include "access/policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>

#include "access/arn.h"
#include "access/strict_json.h"

namespace cairn::access {
namespace {

using nlohmann::json;

// Document, statements, statement, conditions, keys, values.
constexpr size_t kMaxPolicyDepth = 6;

Error invalid_policy(std::string why) { return {Errc::invalid_argument, std::move(why)}; }

Result<void> check_members(const json& object, std::initializer_list<std::string_view> known) {
  if (!object.is_object()) return invalid_policy("expected a JSON object");
  for (const auto& [name, value] : object.items()) {
    if (std::ranges::count(known, name) == 0) {
      return invalid_policy(fmt::format("unknown member '{}'; valid members: {}", name, fmt::join(known, ", ")));
    }
  }
  return {};
}

// One value or a list of them. Numbers and booleans count as their text.
Result<std::vector<std::string>> texts_of(const json& value, std::string_view what) {
  std::vector<std::string> out;
  for (const json& item : value.is_array() ? value : json::array({value})) {
    if (item.is_structured() || item.is_null())
      return invalid_policy(fmt::format("{} must be a string or a list of strings", what));
    out.push_back(item.is_string() ? item.get<std::string>() : item.dump());
  }
  if (out.empty()) return invalid_policy(fmt::format("{} is an empty list", what));
  return out;
}

// The member `name` or "Not" + `name`, of which a statement has exactly one.
Result<const json*> either(const json& statement, const std::string& name, bool& negated) {
  negated = statement.contains("Not" + name);
  if (negated == statement.contains(name)) return invalid_policy(fmt::format("give either {0} or Not{0}", name));
  return &statement[negated ? "Not" + name : name];
}

Result<std::string> user_of_principal(std::string_view text) {
  if (const std::string_view user = user_in_principal(text); !user.empty()) return std::string(user);
  return invalid_policy(fmt::format("the principal '{}' is neither \"*\" nor arn:aws:iam:::user/NAME", text));
}

Result<void> read_principals(const json& from, Statement& statement) {
  TRY(const json* const principal, either(from, "Principal", statement.not_principal));
  if (statement.not_principal && statement.allows) return invalid_policy("NotPrincipal needs the effect Deny");
  statement.everyone = *principal == "*";
  if (statement.everyone) return {};
  TRY(check_members(*principal, {"AWS", "CanonicalUser"}));
  if (principal->empty()) return invalid_policy("the principal is empty");
  for (const json& list : *principal) {
    TRY(const auto names, texts_of(list, "a principal"));
    for (const std::string& name : names) {
      if (name == "*") {
        statement.everyone = true;
        continue;
      }
      TRY(statement.users.emplace_back(), user_of_principal(name));
    }
  }
  return {};
}

Result<void> read_actions(const json& from, Statement& statement) {
  bool negated = false;
  TRY(const json* const list, either(from, "Action", negated));
  TRY(const auto names, texts_of(*list, "Action"));
  for (const std::string& name : names) {
    TRY(const Pattern pattern, Pattern::parse(name, {.ignore_case = true}));
    std::bitset<kActions> named;
    for (size_t i = 0; i < kActions; ++i) named[i] = pattern.matches(action_info(static_cast<Action>(i)).name);
    const auto fits = [&](std::string_view foreign) { return pattern.matches(foreign); };
    if (named.none() && std::ranges::none_of(foreign_action_names(), fits)) {
      return invalid_policy(fmt::format("unknown action '{}'", name));
    }
    statement.actions |= named;
  }
  // Swift's secret keys and ACLs give access to every object, so whoever may not do all of S3 must not get them by
  // way of "NotAction".
  if (negated) statement.actions.flip();
  if (negated && statement.allows) statement.actions.reset(static_cast<size_t>(Action::administer));
  // For the same reason, whoever is denied S3's ACLs is denied Swift's.
  if (!statement.allows && statement.actions[static_cast<size_t>(Action::put_bucket_acl)])
    statement.actions.set(static_cast<size_t>(Action::administer));
  return {};
}

Result<void> read_resources(const json& from, Statement& statement) {
  TRY(const json* const list, either(from, "Resource", statement.not_resource));
  TRY(const auto names, texts_of(*list, "Resource"));
  for (const std::string& name : names) {
    const auto fields = arn_fields(name);
    std::string resource = name;
    if (!fields.empty() && fields[2] == "s3") {
      resource = fields[5];
      std::string bucket = resource.substr(0, resource.find('/'));
      if (bucket.find_first_of("*?$") == std::string::npos) statement.buckets.push_back(std::move(bucket));
    } else if (!fields.empty() && fields[2] == "iam" && fields[5].starts_with("role/")) {
      resource = fmt::format(":{}", fields[5]);
      if (!statement.not_resource) {
        TRY(statement.roles.emplace_back(), Pattern::parse(resource, {}));
      }
    } else if (name != "*") {
      return invalid_policy(fmt::format("the resource '{}' is neither \"*\" nor arn:aws:s3:::BUCKET[/KEY]", name));
    }
    TRY(statement.resources.emplace_back(), Pattern::parse(resource, {}));
  }
  return {};
}

Result<void> read_conditions(const json& from, Statement& statement) {
  if (!from.contains("Condition")) return {};
  if (!from["Condition"].is_object()) return invalid_policy("Condition must be an object");
  for (const auto& [operator_name, keys] : from["Condition"].items()) {
    if (!keys.is_object() || keys.empty())
      return invalid_policy(fmt::format("{} must map keys to values", operator_name));
    for (const auto& [key, list] : keys.items()) {
      TRY(const auto values, texts_of(list, key));
      TRY(statement.conditions.emplace_back(), Condition::parse(operator_name, key, values));
    }
  }
  return {};
}

Result<Statement> read_statement(const json& from, Policy::Kind kind) {
  TRY(check_members(from, {"Sid", "Effect", "Principal", "NotPrincipal", "Action", "NotAction", "Resource",
                           "NotResource", "Condition"}));
  Statement statement;
  const json effect = from.value("Effect", json());
  if (effect != "Allow" && effect != "Deny") return invalid_policy("Effect must be Allow or Deny");
  statement.allows = effect == "Allow";
  if (kind == Policy::Kind::bucket) {
    TRY(read_principals(from, statement));
  } else if (from.contains("Principal") || from.contains("NotPrincipal")) {
    return invalid_policy("only a bucket's policy has a Principal");
  } else {
    statement.everyone = true;
  }
  TRY(read_actions(from, statement));
  TRY(read_resources(from, statement));
  TRY(read_conditions(from, statement));
  return statement;
}

}  // namespace

bool Statement::is_public() const {
  return allows && everyone && std::ranges::none_of(conditions, &Condition::confines);
}

Result<Policy> Policy::parse(std::string_view text, Kind kind) {
  if (text.size() > kMaxPolicyBytes)
    return invalid_policy(fmt::format("a policy has at most {} bytes", kMaxPolicyBytes));
  TRY(const json document, parse_strict_json(text, kMaxPolicyDepth));
  TRY(check_members(document, {"Version", "Id", "ID", "Statement"}));
  const json version = document.value("Version", json("2012-10-17"));
  if (version != "2012-10-17" && version != "2008-10-17") return invalid_policy("Version must be 2012-10-17");
  json list = document.value("Statement", json::array());
  if (!list.is_array()) list = json::array({list});
  if (list.empty()) return invalid_policy("the policy has no Statement");
  Policy policy;
  for (const json& item : list) {
    Result<Statement> statement = read_statement(item, kind);
    if (!statement) {
      return std::move(statement).error().with_context(fmt::format("statement {}", policy.statements_.size() + 1));
    }
    policy.statements_.push_back(*std::move(statement));
  }
  return policy;
}

Policy::Verdict Policy::evaluate(const Query& query) const {
  Verdict verdict;
  const auto names_resource = [&](const Pattern& pattern) { return pattern.matches(query.resource, query.user); };
  const auto holds = [&](const Condition& condition) { return condition.holds(query.facts, query.user); };
  for (const Statement& statement : statements_) {
    if (!statement.actions[static_cast<size_t>(query.action)]) continue;
    const bool named = std::ranges::find(statement.users, query.user) != statement.users.end();
    if ((named || statement.everyone) == statement.not_principal) continue;
    if (std::ranges::any_of(statement.resources, names_resource) == statement.not_resource) continue;
    // Roles have no trust policy that must agree, so only a statement that names a role gives it.
    if (query.action == Action::assume_role && statement.allows &&
        std::ranges::none_of(statement.roles, names_resource))
      continue;
    if (!std::ranges::all_of(statement.conditions, holds)) continue;
    if (!statement.allows) return {.denied = true};
    verdict.allowed = true;
    verdict.allowed_by_name = verdict.allowed_by_name || named;
  }
  return verdict;
}

Result<void> Policy::check_is_about(std::string_view bucket) const {
  for (const Statement& statement : statements_) {
    for (const std::string& named : statement.buckets) {
      if (named != bucket)
        return invalid_policy(
            fmt::format("a resource is in the bucket '{}', but this is the policy of '{}'", named, bucket));
    }
  }
  return {};
}

bool Policy::is_public() const { return std::ranges::any_of(statements_, &Statement::is_public); }

}  // namespace cairn::access
