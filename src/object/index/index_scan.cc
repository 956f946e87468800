#include "object/index/index_scan.h"

#include <algorithm>

#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"

namespace cairn::object {
namespace {

Error index_too_busy() { return {Errc::busy, "the bucket's index changes too often to be listed; try again later"}; }

struct RangeScan {
  kv::ScanOptions options;
  bool is_last = false;  // the whole scan ends in this range
};

// The part of a scan over the bucket's index that one range has.
RangeScan part_in(const Buckets::Ref& ref, std::string_view tag, kv::ScanOptions whole) {
  const std::string space_end = kv::prefix_end(keys::space_prefix(tag, ref.id));
  keys::set_bucket(whole.begin, ref.id);
  if (whole.end.starts_with(keys::space_prefix(tag, ref.bucket_id()))) {
    keys::set_bucket(whole.end, ref.id);
  } else {
    whole.end = space_end;
  }
  const std::string begin = keys::bound(tag, ref.id, ref.range().begin);
  const std::string end = ref.range().end.empty() ? space_end : keys::bound(tag, ref.id, ref.range().end);
  const bool is_last = whole.reverse ? begin <= whole.begin : end >= whole.end;
  whole.begin = keys::fit(std::max(whole.begin, begin));
  whole.end = keys::fit(std::min(whole.end, end));
  return {std::move(whole), is_last};
}

}  // namespace

Task<Result<bool>> IndexScan::is_current(Buckets::Ref ref) {
  CO_TRY(const Buckets::Ref now, co_await router_.load(first_, ref.id, context_));
  if (now.id == first_.id) first_ = now;
  co_return now.range().end == ref.range().end;
}

Task<Result<void>> IndexScan::restrict_to(RangeKeys part) {
  span_ = std::move(part.span);
  // The router remembers it, and need not find it through its predecessor.
  if (!part.range.is_zero() && part.range != first_.id) CO_TRY(co_await router_.load(first_, part.range, context_));
  co_return Result<void>{};
}

Task<Result<kv::ScanResult>> IndexScan::scan(kv::ScanOptions options) {
  const std::string tag = options.begin.substr(0, keys::kObjects.size());
  if (!span_.begin.empty()) options.begin = std::max(options.begin, keys::bound(tag, first_.id, span_.begin));
  if (!span_.end.empty()) options.end = std::min(options.end, keys::bound(tag, first_.id, span_.end));
  if (options.begin >= options.end) co_return kv::ScanResult{};
  if (!first_.is_split()) {
    options.begin = keys::fit(std::move(options.begin));
    options.end = keys::fit(std::move(options.end));
    co_return co_await core_.client.kv_scan(first_.group, std::move(options), core_.call(context_));
  }
  IndexPosition at{keys::key_at(options.reverse ? options.end : options.begin)};
  if (options.reverse && !options.end.starts_with(keys::space_prefix(tag, first_.id))) at = {.before = true};
  for (uint32_t repeats = 0; repeats < kMaxAttempts;) {
    CO_TRY(const Buckets::Ref ref, co_await router_.route(first_, at, context_));
    const RangeScan part = part_in(ref, tag, options);
    client::KeyPager pages(core_.client, ref.group, part.options);
    std::vector<kv::KeyValue> items;
    if (pages.more()) {
      CO_TRY(items, co_await pages.next(core_.call(context_)));
      CO_TRY(const bool current, co_await is_current(ref));
      if (!current) {
        ++repeats;
        continue;
      }
    }
    if (!items.empty() || part.is_last) {
      for (kv::KeyValue& item : items) keys::set_bucket(item.key, first_.id);
      co_return kv::ScanResult{std::move(items), pages.more() || !part.is_last};
    }
    at = {.key = options.reverse ? ref.range().begin : ref.range().end, .before = options.reverse};
  }
  co_return index_too_busy();
}

Task<Result<KeyState>> IndexScan::read_key(std::string key, std::optional<VersionId> named) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(const Buckets::Ref ref, co_await router_.route(first_, {key}, context_));
    CO_TRY(KeyState state, co_await KeyState::read(core_, ref, key, named, context_));
    if (state.target() != nullptr || !first_.is_split()) co_return state;
    CO_TRY(const bool current, co_await is_current(ref));
    if (current) co_return state;
  }
  co_return index_too_busy();
}

}  // namespace cairn::object
