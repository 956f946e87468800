// The keys, compression and encryption of docs/internals/backup-format.md. Any thread may call these functions.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "backup/tree/tree.h"
#include "base/sha256.h"
#include "base/status.h"

namespace cairn::backup::repo {

inline constexpr size_t kTagBytes = 16;

class MasterKey {
 public:
  static Result<MasterKey> parse(std::string_view text);

  // Identifies the key without revealing it.
  std::string check() const;
  Sha256 pack_key(const std::string& name) const;
  // For manifests and tombstones. The result depends only on the arguments, so a repeated upload has the same bytes.
  std::string seal(const std::string& name, const std::string& plain) const;
  std::optional<std::string> unseal(const std::string& name, std::string_view sealed) const;

 private:
  Sha256 bytes_{};
};

// The result ends with room for the tag.
std::string compress_block(std::string_view plain);
// In place. `blocks` are the results of compress_block() for a whole pack. A key may be used only once.
void encrypt_pack(const Sha256& key, std::span<std::string> blocks);
// None unless the tag and the size are right. The caller must check the hash.
std::optional<std::string> decode_block(const Sha256& key, const BlockRef& ref, std::string_view stored);

}  // namespace cairn::backup::repo
