// Requester: the principal of one request, and the decisions about it.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "access/authorize.h"
#include "base/reason.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::objects {

// Errors: unauthenticated, if the user is gone; Reason::user_disabled. `id`: that the user must still have.
Task<Result<access::Principal>> principal_of_user(object::ObjectStore& store, std::string user, std::optional<Id128> id,
                                                  object::CallContext context);
Task<Result<access::Principal>> principal_of_key(object::ObjectStore& store, const object::ObjectStore::AccessKey& key,
                                                 object::CallContext context);

class Requester {
 public:
  // All outlive it.
  Requester(object::ObjectStore& store, mem::Pool& pool, const access::Facts& facts)
      : store_(store), pool_(pool), facts_(facts) {}
  Requester(const Requester&) = delete;
  Requester& operator=(const Requester&) = delete;

  // Anonymous until this is called.
  void set_principal(access::Principal principal) {
    principal_ = std::move(principal);
    origin_.user = principal_.user;
  }
  void set_context(object::CallContext context, std::string_view address, std::string_view request_id) {
    context_ = context;
    origin_.address = address;
    origin_.request_id = request_id;
  }
  const access::Principal& principal() const { return principal_; }
  object::ObjectStore& store() { return store_; }
  mem::Pool& pool() { return pool_; }
  // For a call about this bucket, and no later one of its name.
  object::CallContext context(const object::Bucket* bucket = nullptr) const;

  // `object`: for an action that depends on an object's owner, ACL or tags; null if there is none.
  access::Decision decide(access::Action action, const object::Bucket& bucket, std::string_view key = {},
                          const object::ObjectInfo* object = nullptr) const;
  bool may(access::Action action, const object::Bucket& bucket, std::string_view key = {},
           const object::ObjectInfo* object = nullptr) const {
    return decide(action, bucket, key, object) == access::Decision::allowed;
  }
  // About an account, or about a bucket that doesn't exist in it.
  bool may_in_account(access::Action action, std::string_view account, std::string_view bucket = {},
                      std::string_view key = {}) const;

  // From now on its account ACL counts in decisions. Errors: not_found "user".
  Task<Result<object::UserPtr>> load_account(std::string name);
  // The bucket that the account calls by this name. Errors: Reason::no_bucket.
  Task<Result<object::BucketPtr>> find_container(std::string account, std::string container);

 private:
  const access::AccountAcl* acl_of_account(std::string_view account) const;

  object::ObjectStore& store_;
  mem::Pool& pool_;
  const access::Facts& facts_;
  access::Principal principal_;
  object::CallContext context_;
  object::Origin origin_;
  std::map<std::string, object::UserPtr, std::less<>> accounts_;
};

inline Error access_denied() { return {Errc::permission_denied, Reason::access_denied, "access"}; }

}  // namespace cairn::objects
