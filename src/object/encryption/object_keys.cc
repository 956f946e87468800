#include "object/encryption/object_keys.h"

#include <utility>

#include "object/cipher.h"

namespace cairn::object {

Task<Result<ObjectKey>> make_object_key(Core& core, Directory& directory, EncryptionChoice choice,
                                        CallContext context) {
  if (choice.mode == EncryptionMode::none) co_return ObjectKey{};
  ObjectKey out{.stored = {.mode = choice.mode, .key_arn = choice.key_arn}, .key = random_key(core.loop.rng())};
  if (choice.mode == EncryptionMode::customer) {
    if (choice.key.size() != kKeyBytes) co_return Error(Errc::permission_denied, "customer key");
    out.stored.wrapped_key = wrap_key(choice.key, out.key);
    co_return out;
  }
  if (choice.mode == EncryptionMode::named_key) out.stored.key_name = choice.key;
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
  CO_TRY(const auto master, co_await directory.master_keys().get(stored.key_name, stored.key_version, context));
  Result<std::string> key = unwrap_key(master.bytes, stored.wrapped_key);
  if (!key) co_return Error(Errc::not_found, "encryption key");
  co_return key;
}

}  // namespace cairn::object
