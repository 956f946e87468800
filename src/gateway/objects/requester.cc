#include "gateway/objects/requester.h"

#include <utility>

#include "base/reason.h"

namespace cairn::objects {

Task<Result<access::Principal>> principal_of_user(object::ObjectStore& store, std::string user, std::optional<Id128> id,
                                                  object::CallContext context) {
  access::Principal principal{.user = user, .groups = {user}};
  if (user == access::kAdministrator) co_return principal;
  const Result<object::UserPtr> found = co_await store.directory().find_user(std::move(user), context);
  if (found.code() == Errc::not_found || (found && id && (*found)->id != *id))
    co_return Error(Errc::unauthenticated, "user");
  if (!found) co_return found.error();
  if (!store.directory().is_active(**found))
    co_return Error(Errc::permission_denied, Reason::user_disabled, "disabled");
  principal.policy = (*found)->parsed_policy;
  principal.attached = (*found)->rights.policies;
  principal.limited = (*found)->limited;
  principal.incarnation = (*found)->incarnation;
  co_return principal;
}

Task<Result<access::Principal>> principal_of_key(object::ObjectStore& store, const object::ObjectStore::AccessKey& key,
                                                 object::CallContext context) {
  CO_TRY(access::Principal principal, co_await principal_of_user(store, key.user, key.user_id, context));
  CO_TRY(store.use_access_key(key));
  principal.restricted = key.restricted;
  principal.key_policy = key.parsed_policy;
  principal.groups.push_back(key.user + ":" + key.access_key);
  co_return principal;
}

object::CallContext Requester::context(const object::Bucket* bucket) const {
  object::CallContext context = context_;
  context.origin = &origin_;
  if (bucket != nullptr) context.bucket = bucket->id;
  return context;
}

const access::AccountAcl* Requester::acl_of_account(std::string_view account) const {
  const auto found = accounts_.find(account);
  return found == accounts_.end() ? nullptr : &found->second->account_acl;
}

access::Decision Requester::decide(access::Action action, const object::Bucket& bucket, std::string_view key,
                                   const object::ObjectInfo* object) const {
  access::ObjectRules rules;
  if (object != nullptr) {
    const object::Attributes& attributes = object->attributes;
    rules = {.owner = attributes.owner,
             .acl = attributes.acl ? &*attributes.acl : nullptr,
             .tags = &attributes.tags,
             .owner_incarnation = attributes.owner_incarnation};
  }
  const access::Resource resource{.account = bucket.info.user,
                                  .bucket_name = bucket.info.name,
                                  .bucket = &bucket.rules,
                                  .key = key,
                                  .object = object != nullptr ? &rules : nullptr,
                                  .account_acl = acl_of_account(bucket.info.user)};
  return access::authorize(principal_, action, resource, facts_);
}

bool Requester::may_in_account(access::Action action, std::string_view account, std::string_view bucket,
                               std::string_view key) const {
  const access::Resource resource{
      .account = account, .bucket_name = bucket, .key = key, .account_acl = acl_of_account(account)};
  return access::authorize(principal_, action, resource, facts_) == access::Decision::allowed;
}

Task<Result<object::UserPtr>> Requester::load_account(std::string name) {
  if (const auto known = accounts_.find(name); known != accounts_.end()) co_return known->second;
  CO_TRY(object::UserPtr user, co_await store_.directory().find_user(name, context()));
  accounts_.emplace(std::move(name), user);
  co_return user;
}

Task<Result<object::BucketPtr>> Requester::find_container(std::string account, std::string container) {
  constexpr size_t kMaxContainerName = 256;
  if (container.empty() || container.size() > kMaxContainerName)
    co_return Error(Errc::not_found, Reason::no_bucket, "bucket");
  if (!container.contains(':')) {
    Result<object::BucketPtr> plain = co_await store_.find_bucket(container, context());
    if (plain ? (*plain)->info.user == account : plain.code() != Errc::not_found) co_return plain;
  }
  co_return co_await store_.find_bucket(object::qualified_name(account, container), context());
}

}  // namespace cairn::objects
