#include "access/authorize.h"

#include <algorithm>

namespace cairn::access {
namespace {

// The gateway's facts, and those about the principal and the object.
class AllFacts final : public Facts {
 public:
  AllFacts(const Principal& principal, const Resource& resource, const Facts& request)
      : principal_(principal), resource_(resource), request_(request) {}

  std::vector<std::string> values(std::string_view key) const override {
    constexpr std::string_view kTag = "s3:existingobjecttag/";
    if (key.starts_with(kTag)) return tag(std::string(key.substr(kTag.size())));
    if (key == "aws:principaltype") return {principal_.is_anonymous() ? "Anonymous" : "User"};
    if (key != "aws:username" && key != "aws:userid" && key != "aws:principalarn") return request_.values(key);
    if (principal_.is_anonymous() || principal_.restricted) return {};
    return {key == "aws:principalarn" ? "arn:aws:iam:::user/" + principal_.user : principal_.user};
  }

 private:
  std::vector<std::string> tag(const std::string& name) const {
    if (resource_.object == nullptr || resource_.object->tags == nullptr) return {};
    const auto found = resource_.object->tags->find(name);
    if (found == resource_.object->tags->end()) return {};
    return {found->second};
  }

  const Principal& principal_;
  const Resource& resource_;
  const Facts& request_;
};

bool is_user(const Principal& principal, std::string_view name) {
  return !principal.is_anonymous() && !principal.restricted && principal.user == name;
}

bool is_incarnation(const Principal& principal, std::string_view name, uint64_t incarnation) {
  return is_user(principal, name) && principal.incarnation == incarnation;
}

bool acl_grants(const Acl* acl, Permission wanted, const Principal& principal, const BucketRules& bucket) {
  return acl != nullptr && std::ranges::any_of(*acl, [&](const Grant& grant) {
           if (grant.permission != wanted && grant.permission != Permission::full_control) return false;
           if (!grant.is_public()) return is_incarnation(principal, grant.user, grant.incarnation);
           if (bucket.block.ignore_public_acls) return false;
           return grant.grantee == Grant::Grantee::all_users || !principal.is_anonymous();
         });
}

bool s3_acl_allows(const Principal& principal, Rule rule, const BucketRules& bucket, const ObjectRules* object) {
  if (bucket.ownership == Ownership::bucket_owner_enforced) return false;
  const auto on_bucket = [&](Permission wanted) { return acl_grants(&bucket.acl, wanted, principal, bucket); };
  const auto on_object = [&](Permission wanted) {
    return object != nullptr && (is_incarnation(principal, object->owner, object->owner_incarnation) ||
                                 acl_grants(object->acl, wanted, principal, bucket));
  };
  switch (rule) {
    case Rule::bucket_read:
      return on_bucket(Permission::read);
    case Rule::bucket_write:
      return on_bucket(Permission::write);
    case Rule::bucket_read_acp:
      return on_bucket(Permission::read_acp);
    case Rule::bucket_write_acp:
      return on_bucket(Permission::write_acp);
    case Rule::object_read:
      return on_object(Permission::read);
    case Rule::object_read_acp:
      return on_object(Permission::read_acp);
    case Rule::object_write_acp:
      return on_object(Permission::write_acp);
    case Rule::object_owner:
      return object != nullptr && is_incarnation(principal, object->owner, object->owner_incarnation);
    case Rule::account:
    case Rule::owner:
    case Rule::policy_owner:
    case Rule::policy_only:
      break;
  }
  return false;
}

bool container_acl_allows(const Principal& principal, Action action, const BucketRules& bucket, const Facts& facts) {
  const Rule rule = action_info(action).rule;
  // Not older versions: whoever replaces an object in a public container means to withdraw it.
  if (rule != Rule::bucket_write && action != Action::list_bucket && action != Action::get_object) return false;
  const ContainerAcl& acl = rule == Rule::bucket_write ? bucket.container_write : bucket.container_read;
  if (acl.text().empty()) return false;
  std::vector<std::string> groups = principal.groups;
  if (bucket.block.ignore_public_acls) std::erase(groups, "*:*");
  if (acl.names_any(groups) || (principal.user == bucket.owner && acl.names_any(principal.roles))) return true;
  if (bucket.block.ignore_public_acls || (rule == Rule::bucket_read && !acl.allows_listings())) return false;
  const std::vector<std::string> referer = facts.values("aws:referer");
  return acl.allows_referer(referer.empty() ? "" : referer.front());
}

std::string resource_name(Action action, const Resource& resource) {
  if (action == Action::assume_role) return std::string(":role/").append(resource.account);
  std::string name(resource.bucket_name);
  if (!resource.key.empty()) name.append("/").append(resource.key);
  return name;
}

struct PolicyVerdicts {
  Policy::Verdict user{};
  Policy::Verdict session{.allowed = true};
  Policy::Verdict key{.allowed = true};
  Policy::Verdict bucket{};
  bool within_limit = true;  // of a limited user
};

PolicyVerdicts evaluate_policies(const Principal& principal, Action action, const Resource& resource,
                                 const Facts& request) {
  PolicyVerdicts out{.within_limit = !principal.limited};
  const bool bucket_has_one = resource.bucket != nullptr && resource.bucket->policy;
  if (!principal.has_user_policy() && !principal.session_policy && !principal.key_policy && !bucket_has_one) return out;
  const AllFacts facts(principal, resource, request);
  const std::string name = resource_name(action, resource);
  const Policy::Query query{.user = principal.user, .action = action, .resource = name, .facts = facts};
  if (principal.policy) out.user = principal.policy->evaluate(query);
  if (principal.attached) {
    const Policy::Verdict named = principal.attached->evaluate(query);
    out.user = {.denied = out.user.denied || named.denied, .allowed = out.user.allowed || named.allowed};
  }
  if (principal.session_policy) out.session = principal.session_policy->evaluate(query);
  if (principal.key_policy) out.key = principal.key_policy->evaluate(query);
  out.within_limit = out.within_limit || out.user.allowed;
  if (bucket_has_one) out.bucket = resource.bucket->policy->evaluate(query);
  if (principal.restricted) {
    // What denies the user still applies. What allows the user by name doesn't.
    out.user.allowed = false;
    out.bucket.allowed_by_name = false;
    out.bucket.allowed = bucket_has_one && resource.bucket->policy->evaluate({{}, action, name, facts}).allowed;
  }
  return out;
}

}  // namespace

Decision authorize(const Principal& principal, Action action, const Resource& resource, const Facts& facts) {
  const ActionInfo& info = action_info(action);
  const BucketRules* const bucket = resource.bucket;
  const std::string_view owner = bucket != nullptr ? std::string_view(bucket->owner) : resource.account;
  if (!principal.only_account.empty() && principal.only_account != owner) return Decision::not_granted;
  if (!principal.only_bucket.empty() && principal.only_bucket != resource.bucket_name) return Decision::not_granted;
  const bool owns = is_user(principal, kAdministrator) || (info.rule != Rule::policy_only && is_user(principal, owner));

  const PolicyVerdicts policies = evaluate_policies(principal, action, resource, facts);
  if (policies.user.denied || policies.session.denied || policies.key.denied) return Decision::denied_by_policy;
  const bool repairs_policy = owns && info.rule == Rule::policy_owner;
  if (policies.bucket.denied && !repairs_policy) return Decision::denied_by_policy;
  if (!policies.session.allowed || !policies.key.allowed || !policies.within_limit) return Decision::not_granted;

  // A policy names buckets and no accounts, so what it allows in an account applies to the user's own.
  const bool is_about_account = info.rule == Rule::account || (action == Action::administer && bucket == nullptr);
  if (owns || (policies.user.allowed && !is_about_account)) return Decision::allowed;
  if (resource.account_acl != nullptr && resource.account_acl->level_of(principal.groups) >= info.level) {
    return Decision::allowed;
  }
  if (bucket == nullptr) return Decision::not_granted;
  if (policies.bucket.allowed && !(bucket->block.restrict_public_buckets && bucket->policy->is_public())) {
    return Decision::allowed;
  }
  const bool granted = policies.bucket.allowed_by_name ||
                       s3_acl_allows(principal, info.rule, *bucket, resource.object) ||
                       container_acl_allows(principal, action, *bucket, facts);
  return granted ? Decision::allowed : Decision::not_granted;
}

}  // namespace cairn::access
