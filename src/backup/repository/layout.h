// The names of a repository's objects, and the ids in them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"

namespace cairn::backup::repo {

inline constexpr char kDescriptorName[] = "cairn-backup/repository";
inline constexpr char kChainsPrefix[] = "cairn-backup/chains/";

struct BackupId {
  std::string chain{};
  uint64_t sequence = 0;

  static Result<BackupId> parse(std::string_view text);
  std::string to_string() const;
  std::string manifest_name() const;
  std::string tombstone_name() const;
};

// Of an id that Cairn has made; BackupId::parse() checks those of users.
std::string chain_of(std::string_view backup);
std::string new_chain_id(Rng& rng);
Result<void> check_chain_id(std::string_view chain);
std::string backups_prefix(const std::string& chain);
std::string packs_prefix(const std::string& chain);
std::string pack_name(const std::string& chain, const Id128& pack);

Id128 new_pack_id(uint64_t writer, Rng& rng);
uint64_t writer_of(const Id128& pack);

}  // namespace cairn::backup::repo
