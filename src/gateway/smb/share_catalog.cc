#include "gateway/smb/share_catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "control/sealed.h"
#include "file/codec.h"
#include "gateway/smb/samba_config.h"

namespace cairn::smb {
namespace {

constexpr const char* kSharesKey = "H/smb";
constexpr uint8_t kSharesType = 96;
constexpr uint8_t kSharesVersion = 1;
constexpr uint8_t kSharesWithSidVersion = 2;
// A batch holds the old record and the new one.
constexpr size_t kMaxSharesBytes = size_t{448} << 10;
constexpr int kMaxSwaps = 64;

Result<void> outcome_of(const file::Reply& reply) {
  if (reply.ok()) return {};
  return Error(reply.status == file::Status::unavailable ? Errc::unavailable : Errc::io_error,
               fmt::format("the share's file system: {}; see 'cairn health'", std::strerror(errno_of(reply.status))));
}

}  // namespace

std::string encode_shares(const Shares& shares) {
  if (shares.sid_cluster.is_zero()) return control::seal(kSharesType, kSharesVersion, file::encode(shares));
  return control::seal(kSharesType, kSharesWithSidVersion, file::encode(shares, shares.sid_cluster));
}

Result<Shares> decode_shares(const std::optional<std::string>& stored) {
  Shares shares;
  if (!stored) return shares;
  TRY(const std::string_view bytes, control::unseal(kSharesType, kSharesWithSidVersion, "SMB shares", *stored));
  if (!file::decode(bytes, shares) && !file::decode(bytes, shares, shares.sid_cluster))
    return Error(Errc::corrupt, "SMB shares: can't be parsed");
  return shares;
}

Task<Result<Shares>> ShareCatalog::read() {
  CO_TRY(const auto stored, co_await files_.client().kv_get(files_.client().system_group(), kSharesKey, context_));
  co_return decode_shares(stored);
}

Task<Result<Shares>> ShareCatalog::change(std::function<Result<void>(Shares&)> edit) {
  using Kind = kv::Condition::Kind;
  client::Client& client = files_.client();
  for (int swaps = 0; swaps < kMaxSwaps; ++swaps) {
    CO_TRY(const auto old, co_await client.kv_get(client.system_group(), kSharesKey, context_));
    CO_TRY(Shares shares, decode_shares(old));
    CO_TRY(edit(shares));
    ++shares.revision;
    std::string bytes = encode_shares(shares);
    if (bytes.size() > kMaxSharesBytes)
      co_return Error(Errc::too_large, "the shares have too many users in all; remove some");
    // Access can be taken away in a full pool.
    const auto purpose = old && bytes.size() <= old->size() ? mem::Purpose::internal : mem::Purpose::client;
    kv::Batch batch{.conditions = {{kSharesKey, old ? Kind::equals : Kind::absent, old.value_or("")}},
                    .mutations = {{kSharesKey, std::move(bytes)}}};
    const Result<void> swapped = co_await client.kv_batch(client.system_group(), std::move(batch), purpose, context_);
    if (swapped) co_return shares;
    if (swapped.code() != Errc::condition_failed) co_return swapped.error();
  }
  co_return Error(Errc::busy, "others keep changing the shares; try again");
}

Task<file::Reply> ShareCatalog::call(Id128 file_system, file::Operation operation) {
  return files_.call(
      {.file_system = file_system, .caller = {.trusted = true, .smb = true}, .operation = std::move(operation)},
      context_);
}

Task<Result<void>> ShareCatalog::prepare_top_directory(Id128 file_system) {
  const file::Reply acl = co_await call(file_system, file::op::GetXattr{kAclXattr});
  if (acl.status != file::Status::no_xattr) co_return outcome_of(acl);
  const file::Reply top = co_await call(file_system, file::op::GetAttributes());
  CO_TRY(outcome_of(top));
  // Programs save by replacing a file, which the sticky bit of a new file system allows only to its owner.
  if (top.file.after->mode == (file::kSticky | 0777))
    CO_TRY(outcome_of(co_await call(file_system, file::op::SetAttributes{{.mode = 0777}})));
  co_return outcome_of(co_await call(file_system, file::op::SetXattr{kAclXattr, top_directory_acl()}));
}

// The two are in different groups. Whoever writes last has read the newest shares, or goes round again.
Task<Result<void>> ShareCatalog::apply_profile(Id128 file_system) {
  for (std::optional<bool> applied;;) {
    CO_TRY(const Shares all, co_await read());
    const bool smb_only = std::ranges::any_of(
        all.shares, [&](const Share& share) { return share.file_system_id == file_system && share.smb_only; });
    if (std::exchange(applied, smb_only) == smb_only) co_return Result<void>{};
    const file::Reply reply =
        co_await call(file_system, file::op::SetExport{std::string(file::kSmbOnlyExport), !smb_only});
    if (reply.status != file::Status::stale) CO_TRY(outcome_of(reply));
  }
}

}  // namespace cairn::smb
