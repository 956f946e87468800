// The stored master keys of SSE-S3 and SSE-KMS, and the key server that wraps them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::object {

// A hash of the key's bytes, and never 0. Unlike a counter, it is not reused after the system group has lost changes.
uint64_t key_version_id(std::string_view key);

// Invariant: exactly one of `plain` and `ciphertext` is set.
struct KeyVersion {
  uint64_t id = 0;
  std::string plain{};
  std::string ciphertext{};  // from a key server
  bool unreadable = false;   // the administrator has accepted that no key server decrypts it

  bool is_wrapped() const { return !ciphertext.empty(); }
};

struct MasterKey {
  std::string name{};  // empty for SSE-S3
  int64_t created_unix_ns = 0;
  // Invariant: not empty, none is dropped, and the first stays first. New objects use the last.
  std::vector<KeyVersion> versions{};
  // The ids of the groups whose members may use it. Empty: everyone may.
  std::vector<uint64_t> groups{};

  // A key of an early release has no groups and one plain version, which objects don't name.
  bool is_versioned() const { return versions.size() > 1 || versions.front().is_wrapped() || !groups.empty(); }
  // The id 0 means the first version. Null: it has no such version.
  const KeyVersion* find(uint64_t id) const;
  std::string describe() const;
  // Takes from a backup's copy of this key the versions that are missing or unreadable. Returns whether there were any.
  bool take_versions(const MasterKey& saved);

  std::string encode() const;
  static Result<MasterKey> decode(std::string_view bytes);
};

// A key of the transit engine of Vault or OpenBao.
struct TransitSettings {
  std::string url{};
  std::string vault_namespace{};
  std::string transit_mount = "transit";
  std::string transit_key{};
  std::string approle_mount = "approle";
  std::string role_id{};
  std::string secret{};  // the AppRole's secret id, or a token if there is no role
  std::string ca_pem{};

  // Errors: invalid_argument.
  Result<void> check() const;
  bool has_same_key(const TransitSettings& other) const;
};

struct KeyServer {
  // Invariant: not empty. The first wraps. The others are kept until all keys have moved away from them.
  std::vector<TransitSettings> transits{};
  bool removing = false;
  uint64_t revision = 0;  // random, so that no two changes store the same bytes

  std::string encode() const;
  static Result<KeyServer> decode(std::string_view bytes);
};

}  // namespace cairn::object
