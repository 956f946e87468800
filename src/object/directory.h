// Directory: users, named encryption keys and webhooks, kept in the system group. Reads are cached, and see every
// change that was acknowledged before (kCacheLease).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "access/policy.h"
#include "access/swift_acl.h"
#include "identity/catalog_store.h"
#include "object/header_setter.h"
#include "object/master_keys.h"
#include "object/object_store.h"

namespace cairn::object {

struct Core;

struct User {
  Id128 id{};  // zero for the administrator
  std::string name{};
  int64_t created_unix_ns = 0;
  std::string display_name{};
  std::string email{};
  bool disabled = false;
  std::string policy{};
  Quota quota{};
  std::map<std::string, std::string> account_headers{};  // Swift's, in lower case
  bool limited = false;                                  // see access::Principal
  // Tells it from earlier users of its name in ACLs and as an object's owner. 0: an early release created it.
  uint64_t incarnation = 0;
  identity::Ids groups{};
  identity::Ids policies{};
  bool service_account = false;   // Invariant: it is limited, and has no login
  std::string login_secret{};     // signs its login tokens, so a new one ends them; empty: it can't log in
  std::string outside_id{};       // see identity::Provider; empty: a local user. Invariant: it never changes
  bool disabled_outside = false;  // by its provider, which must not undo an administrator's `disabled`
  int64_t confirmed_unix_ns = 0;  // by its provider
  std::vector<identity::Trust> trusts{};
  std::string password_hash{};     // see admin::PasswordHasher; "!": a password without SMB has been removed
  int64_t enabled_unix_ns = 0;     // rises whenever it is enabled again; see credential_epoch()
  HeaderSetters header_setters{};  // of account_headers

  // Derived from the above when the user is read.
  std::shared_ptr<const access::Policy> parsed_policy{};
  access::AccountAcl account_acl{};
  identity::Rights rights{};         // only from find_user()
  identity::ProviderPtr provider{};  // the same; null: it is local, or its provider has been removed

  bool uses_catalog() const { return !groups.empty() || !policies.empty() || !outside_id.empty(); }
};
using UserPtr = std::shared_ptr<const User>;

// A webhook with its bearer token.
struct Secret {
  std::string name{};
  int64_t created_unix_ns = 0;
  std::string secret{};
  std::string url{};
};

// From their stored records. An empty one is the administrator's, as long as nothing has been set on it.
Result<User> decode_user(std::string_view bytes);
Result<Secret> decode_secret(std::string_view bytes);

// Of users, keys and webhooks: 1 to 64 letters, digits and "-_.@+=". Errors: invalid_argument.
Result<void> check_directory_name(std::string_view what, std::string_view name);

class Directory {
 public:
  explicit Directory(Core& core);

  MasterKeys& master_keys() { return master_keys_; }
  // Groups and named policies.
  identity::CatalogStore& catalog() { return catalog_; }

  // The administrator always exists. Errors: not_found "user".
  Task<Result<UserPtr>> find_user(std::string name, CallContext context);
  Task<Result<UserPtr>> find_outside_user(std::string outside_id, CallContext context);
  // Of a user from those two: it is not disabled, and its provider, if any, still vouches for it.
  bool is_active(const User& user) const;
  Task<Result<std::vector<User>>> list_users(CallContext context);
  // All users that have this email address, or this name in their policy or their account ACL, and maybe others.
  Task<Result<std::vector<User>>> users_mentioning(std::string text, CallContext context);
  // Gives it an id, an incarnation and a time. Errors: already_exists, invalid_argument.
  Task<Result<User>> add_user(User user, CallContext context);
  // Atomically; `edit` may be called more than once. Errors: its own, not_found "user", invalid_argument.
  Task<Result<User>> update_user(std::string name, std::function<Result<void>(User&)> edit, CallContext context);
  // The same for one after the other, with one wait for the caches. After an error, the earlier ones are changed.
  Task<Result<void>> update_users(std::vector<std::string> names, std::function<Result<void>(User&)> edit,
                                  CallContext context);
  // Its access keys stop working with it. Errors: not_found "user", invalid_argument.
  Task<Result<void>> remove_user(std::string name, CallContext context);

  // Errors: not_found "webhook".
  Task<Result<Secret>> find_webhook(std::string name, CallContext context);
  Task<Result<std::vector<Secret>>> list_webhooks(CallContext context);
  // Errors: already_exists.
  Task<Result<void>> add_webhook(Secret secret, CallContext context);
  Task<Result<void>> remove_webhook(std::string name, CallContext context);

 private:
  struct Cached {
    std::string bytes;
    Time until;
    UserPtr user{};           // parsed from the bytes, once that is needed
    uint64_t generation = 0;  // the catalog's, before the bytes were read
  };
  // A user with groups or named policies. Its record is long, and the catalog's generation spares reading it again.
  struct Member {
    UserPtr user;
    Time until;
  };

  // Null: it must be read. The catalog is current.
  UserPtr cached_member(const std::string& name);
  Task<Result<User>> store_edit(std::string name, std::function<Result<void>(User&)> edit, CallContext context);
  // Null: there is no such record. Valid until the next suspension.
  Task<Result<Cached*>> read(std::string key, CallContext context);
  // False: the record isn't `before` any more. The caller waits for the caches.
  Task<Result<bool>> swap(std::string key, std::optional<std::string> before, std::optional<std::string> after,
                          CallContext context);
  Task<Result<void>> erase(std::string key, Error if_missing, CallContext context);

  Core& core_;
  MasterKeys master_keys_{core_};
  std::map<std::string, Cached> cache_;
  identity::CatalogStore catalog_;
  std::unordered_map<std::string, Member> members_;
  uint64_t members_generation_ = 0;  // Invariant: all members were read after it began
};

}  // namespace cairn::object
