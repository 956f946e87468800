#include "object/losses/lost_encryption_keys.h"

#include "client/losses.h"
#include "object/cipher.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

// The key server is not asked, because its outage is no loss.
bool has_version_for(const MasterKey& key, const Encryption& stored) {
  const KeyVersion* const version = key.find(stored.key_version);
  return version != nullptr && (version->is_wrapped() || unwrap_key(version->plain, stored.wrapped_key).has_value());
}

}  // namespace

Task<Result<bool>> LostEncryptionKeys::affect(const Base& base, const Encryption& stored, client::CallContext context) {
  const engine::GroupId system = base.client.system_group();
  if (stored.mode == EncryptionMode::none || stored.mode == EncryptionMode::customer) co_return false;
  if (client::last_loss(base.client, system) == 0 || base.skips(system)) co_return false;
  if (const auto known = known_.find(stored.key_name); known != known_.end() && has_version_for(known->second, stored))
    co_return false;
  // The key may have been created since it was last read.
  CO_TRY(const auto bytes,
         co_await base.client.kv_get(system, std::string(keys::kEncryptionKeys) + stored.key_name, context));
  if (!bytes) co_return true;
  CO_TRY(known_[stored.key_name], MasterKey::decode(*bytes));
  co_return !has_version_for(known_[stored.key_name], stored);
}

}  // namespace cairn::object
