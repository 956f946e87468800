#include "migration/minio_policy.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <vector>

#include "access/arn.h"
#include "access/policy.h"
#include "access/strict_json.h"
#include "migration/minio_actions.h"
#include "migration/minio_conditions.h"

namespace cairn::migration {
namespace {

using access::Policy;
using nlohmann::json;
using Paths = std::set<std::string>;  // "bucket" or "bucket/key", with wildcards

constexpr size_t kMinioPolicyDepth = 6;
constexpr auto kListAllBuckets = static_cast<size_t>(access::Action::list_all_my_buckets);

Error not_a_policy(std::string why) { return {Errc::invalid_argument, std::move(why)}; }

// Go writes a list that is not set as null, or leaves it out.
Result<std::vector<std::string>> list_member(const json& object, const std::string& name) {
  std::vector<std::string> texts;
  const json value = object.value(name, json());
  if (value.is_null()) return texts;
  for (const json& item : value.is_array() ? value : json::array({value})) {
    if (item.is_structured() || item.is_null()) return not_a_policy(fmt::format("{} is not a list of strings", name));
    texts.push_back(item.is_string() ? item.get<std::string>() : item.dump());
  }
  return texts;
}

// MinIO matches a request for a bucket as "bucket/" against a user's policy, so "bucket/*" includes the bucket.
// `widen`: what to do where that can't be said exactly.
std::optional<std::string> buckets_matched_by(const std::string& path, bool widen) {
  const size_t slash = path.find('/');
  if (slash == std::string::npos) {
    const bool is_exact = path.ends_with('*') || path.find_first_of("*?") == std::string::npos;
    return is_exact || widen ? std::optional(path) : std::nullopt;
  }
  const bool has_key = path.find_first_not_of('*', slash + 1) != std::string::npos;
  return has_key || slash == 0 ? std::nullopt : std::optional(path.substr(0, slash));
}

// MinIO gives these an empty value when the request lacks the header.
bool is_never_missing(std::string_view key) {
  const std::string name = access::ascii_lower(key);
  return name == "aws:referer" || name == "aws:useragent";
}

// AWS's operator for what `test` means in MinIO. There a negation applies after the quantifier, and no comparison holds
// for a missing number or date.
std::string operator_of_minio(const std::string& test, std::string_view key) {
  const size_t colon = test.find(':');
  std::string bare = test.substr(colon + 1);
  if (is_never_missing(key)) return bare;
  if (test == "NumericNotEquals" || test == "DateNotEquals") return "ForAnyValue:" + test;
  if (test.starts_with("ForAllValues:StringNot")) return "ForAnyValue:" + bare;
  if (test.starts_with("ForAnyValue:StringNot")) return "ForAllValues:" + bare;
  return test;
}

// Whether the translated condition is known to hold for the same requests. MinIO takes most other keys from the headers
// and the query of any request, and gives an anonymous request an empty user name.
bool is_equal_condition(std::string_view test, std::string_view name, const std::vector<std::string>& values,
                        Policy::Kind kind) {
  if (name == "aws:currenttime") return test.contains("Date");
  if (name == "aws:epochtime") return test.contains("Numeric");
  if (name == "aws:securetransport") {
    // In MinIO, no other spelling ever matches.
    const auto is_lower_case = [](const std::string& value) { return value == "true" || value == "false"; };
    return test.contains("Bool") && std::ranges::all_of(values, is_lower_case);
  }
  // MinIO folds the case of all of Unicode, in which even an ASCII value has other matches.
  if (test.contains("IgnoreCase") || (!test.contains("String") && test != "Null")) return false;
  constexpr std::string_view kEqualKeys[] = {"aws:referer", "aws:useragent", "s3:prefix"};
  const bool has_user = kind == Policy::Kind::identity;
  const auto is_plain = [&](const std::string& value) {
    return !value.contains('?') && (has_user || !value.contains("${"));
  };
  return std::ranges::all_of(values, is_plain) &&
         (std::ranges::count(kEqualKeys, name) > 0 || (has_user && (name == "aws:username" || name == "aws:userid")));
}

// How a resource may match other requests in MinIO, and the cure. Empty: it is known to match the same.
std::string_view resource_difference(std::string_view path, Policy::Kind kind) {
  if (path.contains('?')) return "? is one byte in MinIO, and one character here; check names that are not ASCII";
  if (kind == Policy::Kind::bucket && path.contains("${"))
    return "an anonymous request has no user; remove the variable";
  if (path.ends_with('*') || path.ends_with('/')) return {};
  if (path.contains('/') && !path.contains('*'))
    return "MinIO also matches this key with a slash at its end; add that resource if you use such keys";
  if (path.contains('*') && !path.contains('/')) return "MinIO may match other buckets with it; list them by name";
  return {};
}

class PolicyTranslator {
 public:
  PolicyTranslator(Policy::Kind kind, std::string_view former_name, Findings& findings)
      : kind_(kind), former_name_(former_name), findings_(findings) {}

  // `title` names the document in findings.
  Result<void> add_document(std::string_view text, std::string_view title) {
    auto document = access::parse_strict_json(text, kMinioPolicyDepth);
    if (!document) return std::move(document).error().with_context(title);
    if (!document->is_object()) return not_a_policy(fmt::format("{} is not a JSON object", title));
    json list = document->value("Statement", json());
    if (!list.is_array()) list = list.is_null() ? json::array() : json::array({list});
    has_deny_ = std::ranges::any_of(list, [](const json& statement) {
      return statement.is_object() && statement.value("Effect", json()) == "Deny";
    });
    for (size_t i = 0; i < list.size(); ++i) {
      place_ = fmt::format("{}, statement {}", title, i + 1);
      if (auto added = add_statement(list[i]); !added) return std::move(added).error().with_context(place_);
    }
    return {};
  }

  void append(json statement) {
    if (seen_.insert(statement.dump()).second) statements_.push_back(std::move(statement));
  }
  bool empty() const { return statements_.empty(); }

  Result<std::string> finish() {
    // MinIO shows the buckets that a user may list even without this action. Cairn shows no others with it.
    if (lists_buckets_) append({{"Effect", "Allow"}, {"Action", "s3:ListAllMyBuckets"}, {"Resource", "*"}});
    if (empty()) return std::string();
    std::string text = json{{"Version", "2012-10-17"}, {"Statement", statements_}}.dump();
    if (text.size() > access::kMaxPolicyBytes) {
      return not_a_policy(
          fmt::format("the translated policy has {} bytes, and the limit is {}", text.size(), access::kMaxPolicyBytes));
    }
    TRY(Policy::parse(text, kind_));
    return text;
  }

 private:
  Result<void> add_statement(const json& source) {
    if (!source.is_object()) return not_a_policy("it is not a JSON object");
    for (const auto& [name, value] : source.items()) {
      constexpr std::string_view kKnown[] = {"Sid",       "Effect",   "Principal",   "Action",
                                             "NotAction", "Resource", "NotResource", "Condition"};
      if (std::ranges::count(kKnown, name) == 0) return not_a_policy(fmt::format("unknown member '{}'", name));
    }
    json head = {{"Effect", source.value("Effect", json())}};
    if (head["Effect"] != "Allow" && head["Effect"] != "Deny") return not_a_policy("Effect must be Allow or Deny");
    allows_ = head["Effect"] == "Allow";
    TRY(const Actions actions, read_actions(source));
    if (actions.none()) return {};
    TRY(const bool applies, read_conditions(source, head));
    if (!applies) return {};
    if (kind_ == Policy::Kind::bucket) {
      TRY(const bool is_for_anonymous, read_principal(source, head));
      if (!is_for_anonymous) return {};
    }
    for (const char* const member : {"NotAction", "NotResource"}) {
      if (source.value(member, json()).empty()) continue;
      findings_.note(
          fmt::format("{}: {} may cover other requests than in MinIO; test it before you switch over", place_, member));
    }
    for (const StatementPart& part : split_by_condition_keys({head, actions}, place_, findings_))
      TRY(add_with_resources(source, part.head, part.actions));
    return {};
  }

  Result<Actions> read_actions(const json& source) {
    TRY(const auto names, list_member(source, "Action"));
    TRY(const auto excluded, list_member(source, "NotAction"));
    if (names.empty() && excluded.empty()) return not_a_policy("it needs Action or NotAction");
    std::vector<std::string> unmatched;
    for (const std::string& name : names) {
      // MinIO accepts some of AWS's actions that it never checks; leaving those out changes nothing.
      const bool is_unchecked =
          name.starts_with("s3:") && name.contains("ObjectVersion") && !name.contains("Replication");
      if (allows_ && !is_unchecked && actions_of_minio({name}, {}, true).none()) unmatched.push_back(name);
    }
    std::ranges::sort(unmatched);
    if (!unmatched.empty())
      findings_.omit(fmt::format("{}: Cairn has no equivalent of {}", place_, fmt::join(unmatched, ", ")));
    return actions_of_minio(names, excluded, allows_);
  }

  // MinIO applies a bucket's policy to anonymous requests alone, and Cairn to all.
  Result<bool> read_principal(const json& source, json& head) {
    const json principal = source.value("Principal", json());
    TRY(const auto names, principal.is_object() ? list_member(principal, "AWS") : list_member(source, "Principal"));
    if (std::ranges::count(names, "*") == 0) {
      findings_.note(place_ + " is left out: it names users, to whom MinIO applies no bucket policy");
      return false;
    }
    head["Principal"] = {{"AWS", json::array({"*"})}};
    // An Allow that nothing narrows may stay open to all, since anybody can leave out the signature.
    const std::string text = access::ascii_lower(source.dump());
    const auto mentions = [&](std::string_view key) { return text.contains(key); };
    constexpr std::string_view kKeysOfSigner[] = {"aws:user", "aws:principaltype", "s3:authtype", "s3:signature"};
    if (has_deny_ || std::ranges::any_of(kKeysOfSigner, mentions))
      head["Condition"]["StringEquals"]["aws:PrincipalType"] = json::array({"Anonymous"});
    return true;
  }

  // The text with the variables that Cairn has. `unknown` gets the first other one, and each of those becomes "*".
  std::string with_known_variables(std::string_view text, std::string& unknown) const {
    std::string out;
    for (size_t end = 0; !text.empty(); text.remove_prefix(end + 1)) {
      end = text.starts_with("${") && text.contains('}') ? text.find('}') : 0;
      const std::string_view token = text.substr(0, end + 1);
      const bool is_name = token == "${aws:username}" || token == "${aws:userid}";
      if (end > 0 && !is_name && unknown.empty()) unknown = token;
      out += end > 0 && !is_name ? "*" : is_name && !former_name_.empty() ? former_name_ : token;
    }
    return out;
  }

  Result<std::vector<std::string>> condition_values(const std::string& test, const std::string& key,
                                                    std::vector<std::string> values) {
    const std::string name = access::ascii_lower(key);
    // Version ids change with the copy. MinIO has other types for root and for service accounts.
    const bool differs = name == "s3:versionid" || (name == "aws:principaltype" && kind_ == Policy::Kind::identity) ||
                         ((name == "aws:username" || name == "aws:userid") && !former_name_.empty());
    if (differs) return not_a_policy(fmt::format("the condition key '{}' has other values in Cairn", key));
    if (values.empty()) return not_a_policy(fmt::format("the condition on '{}' has no values", key));
    const auto matches_empty = [](const std::string& value) {
      return value.find_first_not_of('*') == std::string::npos;
    };
    if (is_never_missing(key) && (test == "Null" || std::ranges::any_of(values, matches_empty)))
      return not_a_policy(fmt::format("MinIO takes a missing '{}' for an empty one, and Cairn does not", key));
    std::string unknown;
    for (std::string& value : values) {
      value = with_known_variables(value, unknown);
      if (name == "s3:x-amz-copy-source" && value.starts_with('/')) value.erase(0, 1);
    }
    if (!unknown.empty()) return not_a_policy(fmt::format("the variable {} is not supported", unknown));
    TRY(access::Condition::parse(test, key, values));
    if (name == "aws:sourceip") {
      findings_.note(place_ + ": aws:SourceIp is the address of the connection here; X-Forwarded-For is not used");
    } else if (!is_equal_condition(test, name, values, kind_)) {
      findings_.note(
          fmt::format("{}: the condition on '{}' may allow or deny other requests than in MinIO; test it "
                      "before you switch over",
                      place_, key));
    }
    if (name.contains("objecttag/"))
      findings_.note(place_ + ": rclone copies no tags, so tag the copies again if this statement must cover them");
    std::ranges::sort(values);
    return values;
  }

  // False: the statement must be left out.
  Result<bool> read_conditions(const json& source, json& head) {
    const json conditions = source.value("Condition", json());
    if (!conditions.is_null() && !conditions.is_object()) return not_a_policy("Condition is not a JSON object");
    for (const auto& [test, keys] : conditions.items()) {
      if (!keys.is_object()) return not_a_policy(fmt::format("{} is not a JSON object", test));
      for (const auto& [key, unused] : keys.items()) {
        TRY(auto written, list_member(keys, key));
        const std::string name = operator_of_minio(test, key);
        auto values = condition_values(name, key, std::move(written));
        if (values && head.contains(json::json_pointer("/Condition") / name / key))
          values = not_a_policy(fmt::format("two conditions on '{}' mean the same test", key));
        if (values) {
          head["Condition"][name][key] = *values;
          continue;
        }
        findings_.omit(fmt::format("{}: {}, so {}", place_, values.error().message(),
                                   allows_ ? "this Allow is left out" : "this Deny applies without that condition"));
        if (allows_) return false;
      }
    }
    return true;
  }

  // `widen`: matching too much is the safe error.
  Result<Paths> read_paths(const std::vector<std::string>& resources, bool widen) {
    Paths paths;
    for (const std::string& resource : resources) {
      const std::string_view written = access::s3_path_in(resource);
      if (written.empty()) return not_a_policy(fmt::format("'{}' is not a resource of S3", resource));
      std::string unknown;
      std::string path = with_known_variables(written, unknown);
      if (!unknown.empty()) {
        findings_.omit(fmt::format("{}: the variable {} is not supported, so the resource '{}' {}", place_, unknown,
                                   resource, widen ? "has * in its place" : "is left out"));
      }
      if (const std::string_view difference = resource_difference(path, kind_); unknown.empty() && !difference.empty())
        findings_.note(fmt::format("{}: the resource '{}': {}", place_, resource, difference));
      if (unknown.empty() || widen) paths.insert(std::move(path));
    }
    return paths;
  }

  Result<void> add_with_resources(const json& source, const json& head, Actions actions) {
    TRY(const auto included, list_member(source, "Resource"));
    TRY(const auto excluded, list_member(source, "NotResource"));
    if (included.empty() == excluded.empty()) return not_a_policy("it needs either Resource or NotResource");
    const bool negated = included.empty();
    const bool widen = allows_ == negated;
    TRY(const Paths paths, read_paths(negated ? excluded : included, widen));
    if (kind_ == Policy::Kind::bucket) {
      emit(head, actions, paths, negated);
      return {};
    }
    lists_buckets_ = lists_buckets_ || (allows_ && (actions[kListAllBuckets] ||
                                                    actions[static_cast<size_t>(access::Action::list_bucket)] ||
                                                    actions[static_cast<size_t>(access::Action::get_bucket_location)]));
    // In MinIO, denying it only filters the list.
    if (actions != s3_actions() || (!allows_ && negated)) actions.reset(kListAllBuckets);

    Paths buckets;
    bool can_merge = true;  // no pattern for buckets adds objects, and none for objects adds buckets
    for (const std::string& path : paths) {
      const std::optional<std::string> bucket = buckets_matched_by(path, widen);
      if (bucket) buckets.insert(*bucket);
      can_merge = can_merge && (path.contains('/') ? !bucket || !bucket->contains('*') : bucket.has_value());
    }
    const Actions on_objects = actions & object_actions();
    if (can_merge && on_objects.any() && on_objects != actions) {
      buckets.insert(paths.begin(), paths.end());
      emit(head, actions, buckets, negated);
    } else {
      emit(head, actions & ~on_objects, buckets, negated);
      emit(head, on_objects, paths, negated);
    }
    return {};
  }

  void emit(json statement, const Actions& actions, const Paths& paths, bool negated) {
    if (actions.none() || (paths.empty() && !negated)) return;
    statement["Action"] = action_patterns(actions);
    if (paths.empty()) statement["Resource"] = "*";
    for (const std::string& path : paths)
      statement[negated ? "NotResource" : "Resource"].push_back("arn:aws:s3:::" + path);
    append(std::move(statement));
  }

  Policy::Kind kind_;
  std::string_view former_name_;
  Findings& findings_;
  json statements_ = json::array();
  std::set<std::string> seen_;
  bool lists_buckets_ = false;
  bool has_deny_ = false;  // in the document that is being read
  // Of the statement that is being read.
  std::string place_;
  bool allows_ = false;
};

}  // namespace

Result<std::string> user_policy_of_minio(const std::map<std::string, std::string>& policies,
                                         std::string_view former_name, Findings& findings) {
  PolicyTranslator translator(Policy::Kind::identity, former_name, findings);
  for (const auto& [name, text] : policies) TRY(translator.add_document(text, fmt::format("policy '{}'", name)));
  return translator.finish();
}

Result<std::string> key_policy_of_minio(std::string_view policy, std::string_view expires, std::string_view former_name,
                                        Findings& findings) {
  if (policy.empty() && expires.empty()) return std::string();
  PolicyTranslator translator(Policy::Kind::identity, former_name, findings);
  if (policy.empty()) {
    translator.append({{"Effect", "Allow"}, {"Action", "s3:*"}, {"Resource", "*"}});
  } else {
    TRY(translator.add_document(policy, "its policy"));
  }
  // A key without a policy would have all its user's rights.
  json refusal = {{"Effect", "Deny"}, {"Action", "*"}, {"Resource", "*"}};
  if (translator.empty()) {
    findings.note("its policy allows nothing");
    translator.append(std::move(refusal));
  } else if (!expires.empty()) {
    refusal["Condition"]["DateGreaterThanEquals"]["aws:CurrentTime"] = expires;
    translator.append(std::move(refusal));
  }
  return translator.finish();
}

Result<std::string> bucket_policy_of_minio(std::string_view policy, std::string_view bucket, Findings& findings) {
  PolicyTranslator translator(Policy::Kind::bucket, "", findings);
  TRY(translator.add_document(policy, "its policy"));
  TRY(std::string text, translator.finish());
  if (text.empty()) return text;
  TRY(const Policy parsed, Policy::parse(text, Policy::Kind::bucket));
  TRY(parsed.check_is_about(bucket));
  return text;
}

}  // namespace cairn::migration
