#include "admin/monitoring/audit_copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "base/assert.h"
#include "client/pagers.h"
#include "control/cluster_map.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "kv/prefix_store.h"

namespace cairn::admin {
namespace {

constexpr const char* kAuditCopyPrefix = "D/audit/";
constexpr uint8_t kAuditCopyType = 131;
constexpr uint8_t kAuditCopyVersion = 1;

std::string audit_time_prefix(int64_t unix_ns) {
  return fmt::format("{}{:019}/", kAuditCopyPrefix, std::max<int64_t>(unix_ns, 0));
}

kv::ScanOptions audit_scan_from(int64_t unix_ns) {
  return {.begin = kAuditCopyPrefix, .end = kv::prefix_end(audit_time_prefix(unix_ns)), .reverse = true};
}

}  // namespace

Task<Result<void>> AuditCopies::store(std::vector<AuditCopy> copies, client::CallContext context) {
  ASSERT(!copies.empty() && copies.size() <= kMaxBatch);
  kv::Batch batch;
  for (const AuditCopy& copy : copies) {
    batch.mutations.push_back({audit_time_prefix(copy.entry.unix_ns) + copy.node.to_string(),
                               control::seal(kAuditCopyType, kAuditCopyVersion, file::encode(copy))});
  }
  CO_TRY(co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::client, context));
  until_trim_ -= std::min(until_trim_, copies.size());
  if (until_trim_ > 0) co_return Result<void>();
  CO_TRY(co_await trim(context));
  until_trim_ = kept_ / 20;
  co_return Result<void>();
}

Task<Result<void>> AuditCopies::trim(client::CallContext context) {
  kv::ScanOptions range = audit_scan_from(INT64_MAX);
  range.keys_only = true;
  size_t seen = 0;
  for (client::KeyPager pages(client_, client_.system_group(), range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    kv::Batch batch;
    for (const kv::KeyValue& item : items) {
      if (++seen > kept_) batch.mutations.push_back({item.key, std::nullopt});
    }
    if (!batch.mutations.empty())
      CO_TRY(co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context));
  }
  co_return Result<void>();
}

Task<Result<std::vector<AuditCopy>>> AuditCopies::find(AuditSearch search, client::CallContext context) {
  std::vector<AuditCopy> found;
  for (client::KeyPager pages(client_, client_.system_group(), audit_scan_from(search.until_unix_ns)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(context));
    for (const kv::KeyValue& item : items) {
      if (found.size() >= search.limit) co_return found;
      CO_TRY(const std::string_view bytes,
             control::unseal(kAuditCopyType, kAuditCopyVersion, "audit entry", item.value));
      AuditCopy copy;
      if (!file::decode(bytes, copy)) co_return Error(Errc::corrupt, "audit entry: can't be parsed");
      if (copy.entry.text.contains(search.contains)) found.push_back(std::move(copy));
    }
  }
  co_return found;
}

}  // namespace cairn::admin
