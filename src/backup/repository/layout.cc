#include "backup/repository/layout.h"

#include <fmt/format.h>

#include "base/big_endian.h"
#include "base/decimal.h"
#include "base/printable.h"

namespace cairn::backup::repo {
namespace {

constexpr size_t kChainDigits = 16;
constexpr size_t kWriterBytes = 6;

}  // namespace

Result<BackupId> BackupId::parse(std::string_view text) {
  if (text.size() > kChainDigits && check_chain_id(text.substr(0, kChainDigits))) {
    BackupId id{std::string(text.substr(0, kChainDigits)), parse_decimal(text.substr(kChainDigits + 1)).value_or(0)};
    if (id.to_string() == text) return id;
  }
  return Error(Errc::invalid_argument, fmt::format("'{}' is not a backup id; `cairn backup list` shows the ids",
                                                   printable(text.substr(0, 80))));
}

std::string BackupId::to_string() const { return fmt::format("{}-{}", chain, sequence); }
std::string BackupId::manifest_name() const { return fmt::format("{}{:020}", backups_prefix(chain), sequence); }
std::string BackupId::tombstone_name() const { return manifest_name() + ".removed"; }

std::string chain_of(std::string_view backup) { return std::string(backup.substr(0, backup.find('-'))); }

std::string new_chain_id(Rng& rng) { return fmt::format("{:016x}", rng.next()); }

Result<void> check_chain_id(std::string_view chain) {
  if (chain.size() == kChainDigits && chain.find_first_not_of("0123456789abcdef") == std::string_view::npos) return {};
  return Error(Errc::invalid_argument, fmt::format("'{}' is not a chain; use the first 16 digits of a backup id",
                                                   printable(chain.substr(0, 80))));
}

std::string backups_prefix(const std::string& chain) { return kChainsPrefix + chain + "/backups/"; }
std::string packs_prefix(const std::string& chain) { return kChainsPrefix + chain + "/packs/"; }
std::string pack_name(const std::string& chain, const Id128& pack) { return packs_prefix(chain) + pack.to_string(); }

Id128 new_pack_id(uint64_t writer, Rng& rng) {
  Id128 id = Id128::random(rng);
  for (size_t i = kWriterBytes; i-- > 0; writer >>= 8) id.bytes[i] = static_cast<uint8_t>(writer);
  ASSERT(writer == 0);
  return id;
}

uint64_t writer_of(const Id128& pack) { return load_be<kWriterBytes>(pack.bytes, 0); }

}  // namespace cairn::backup::repo
