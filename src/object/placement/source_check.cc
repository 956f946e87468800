#include "object/placement/source_check.h"

#include <span>
#include <string_view>
#include <utility>

#include "base/assert.h"
#include "client/pagers.h"
#include "erasure/scrub/mismatch_keys.h"

namespace cairn::object {
namespace {

constexpr size_t kSourceDigestBytes = 16;

}  // namespace

void SourceCheck::begin_run(const DataRef& run, std::string etag) {
  ASSERT(etag_.empty());
  if (!run.striping) return;
  if (etag.size() == 2 * kSourceDigestBytes) {
    etag_ = std::move(etag);
  } else {
    unconfirmed_.insert(run.id);
  }
}

void SourceCheck::add(const mem::BufChain& bytes) {
  if (etag_.empty()) return;
  bytes.for_each([this](std::span<const std::byte> slice) { md5_.update(slice); });
}

Result<void> SourceCheck::end_run() {
  if (etag_.empty()) return {};
  if (hex_of(md5_.finish()) == std::exchange(etag_, {})) return {};
  return Error(Errc::corrupt, "its data does not match its ETag; upload it again");
}

Task<Result<void>> SourceCheck::finish(const Base* base, CallContext context) {
  if (unconfirmed_.empty()) co_return Result<void>();
  const std::string prefix(erasure::kMismatchKeys);
  CO_TRY(const auto items, co_await client::scan_all(base->client, control::kSystemGroup, keys::starting_with(prefix),
                                                     base->call(context), erasure::kMostRecordedMismatches));
  // A full list may lack some.
  bool is_suspect = items.size() >= erasure::kMostRecordedMismatches;
  for (const kv::KeyValue& item : items) {
    const auto fragment = Id128::parse(std::string_view(item.key).substr(prefix.size()));
    is_suspect |= fragment && unconfirmed_.contains(DataId::of_chunk(*fragment));
  }
  if (!is_suspect) co_return Result<void>();
  co_return Error(Errc::corrupt, "it may have a parity mismatch, and its ETag can't be verified; upload it again");
}

}  // namespace cairn::object
