#include "object/encryption/object_keys.h"

#include <algorithm>
#include <utility>

#include "access/acl.h"
#include "base/reason.h"
#include "object/cipher.h"

namespace cairn::object {
namespace {

// The cluster's own work, such as replication, has no origin.
Task<Result<void>> check_may_use_key(Directory& directory, std::string name, CallContext context) {
  if (context.origin == nullptr || context.origin->user == access::kAdministrator) co_return Result<void>();
  CO_TRY(const auto key, co_await directory.master_keys().find(std::move(name), context));
  if (key->groups.empty()) co_return Result<void>();
  const auto refused = [] { return Error(Errc::permission_denied, Reason::restricted_key, "restricted key"); };
  if (context.origin->user.empty()) co_return refused();
  const Result<UserPtr> user = co_await directory.find_user(std::string(context.origin->user), context);
  if (user.code() == Errc::not_found) co_return refused();
  if (!user) co_return user.error();
  const client::CallContext call{.deadline = context.deadline, .cancel = context.cancel};
  CO_TRY(const identity::CatalogPtr catalog, co_await directory.catalog().read(call));
  for (const identity::Id group : key->groups) {
    // The former members of a removed group may still list it.
    if (std::ranges::binary_search((*user)->groups, group) && catalog->group_with(group) != nullptr)
      co_return Result<void>();
  }
  co_return refused();
}

}  // namespace

Task<Result<ObjectKey>> make_object_key(Core& core, Directory& directory, EncryptionChoice choice,
                                        CallContext context) {
  if (choice.mode == EncryptionMode::none) co_return ObjectKey{};
  ObjectKey out{.stored = {.mode = choice.mode, .key_arn = choice.key_arn}, .key = random_key(core.loop.rng())};
  if (choice.mode == EncryptionMode::customer) {
    if (choice.key.size() != kKeyBytes)
      co_return Error(Errc::permission_denied, Reason::wrong_customer_key, "customer key");
    out.stored.wrapped_key = wrap_key(choice.key, out.key);
    co_return out;
  }
  if (choice.mode == EncryptionMode::named_key) {
    out.stored.key_name = choice.key;
    CO_TRY(co_await check_may_use_key(directory, choice.key, context));
  }
  MasterKeys& masters = directory.master_keys();
  Result<MasterKeys::Usable> master = co_await masters.get(out.stored.key_name, std::nullopt, context);
  if (master.code() == Errc::not_found && choice.mode == EncryptionMode::managed) {
    const Result<void> added = co_await masters.create("", context);
    if (!added && added.code() != Errc::already_exists) co_return added.error();
    master = co_await masters.get("", std::nullopt, context);
  }
  if (!master) co_return master.error();
  out.stored.wrapped_key = wrap_key(master->bytes, out.key);
  out.stored.key_version = master->version;
  co_return out;
}

Task<Result<std::string>> recover_object_key(Directory& directory, Encryption stored, CallContext context) {
  if (stored.mode == EncryptionMode::named_key) CO_TRY(co_await check_may_use_key(directory, stored.key_name, context));
  CO_TRY(const auto master, co_await directory.master_keys().get(stored.key_name, stored.key_version, context));
  Result<std::string> key = unwrap_key(master.bytes, stored.wrapped_key);
  if (!key) co_return Error(Errc::not_found, Reason::no_encryption_key, "encryption key");
  co_return key;
}

}  // namespace cairn::object
