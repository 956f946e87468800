#include "kv/mirrored_store.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "reactor/backoff.h"

namespace cairn::kv {
namespace {

// Small, because the reactor inserts a page into the mirror's memtable without yielding.
constexpr size_t kMirrorPageItems = 512;
constexpr size_t kMirrorPageBytes = size_t{256} << 10;
constexpr Duration kMirrorPause = milliseconds(10);
constexpr int kMirrorTries = 1000;

Error mirror_stalled() { return {Errc::busy, "the copy of the metadata store is not keeping up with its flushes"}; }

ScanOptions page_of(std::string begin, std::string end) {
  return {
      .begin = std::move(begin), .end = std::move(end), .max_items = kMirrorPageItems, .max_bytes = kMirrorPageBytes};
}

// What turns `actual` into `wanted`. Both ascend.
std::vector<Mutation> difference_of(std::vector<KeyValue> wanted, std::vector<KeyValue> actual) {
  std::vector<Mutation> fixes;
  auto other = actual.begin();
  for (KeyValue& item : wanted) {
    for (; other != actual.end() && other->key < item.key; ++other) fixes.push_back({other->key, std::nullopt});
    const bool present = other != actual.end() && other->key == item.key;
    if (!present || other->value != item.value) fixes.push_back({std::move(item.key), std::move(item.value)});
    if (present) ++other;
  }
  for (; other != actual.end(); ++other) fixes.push_back({other->key, std::nullopt});
  return fixes;
}

}  // namespace

void MirroredStore::start(OrderedStore& mirror, Exclusion exclusion) {
  ASSERT(!required_);
  mirror_ = &mirror;
  exclusion_ = exclusion;
  backlog_.clear();
  cursor_ = "";
  ++mirror_writes_;  // what an earlier attempt wrote may not be durable
}

void MirroredStore::stop(Error why) {
  required_ = false;
  mirror_ = nullptr;
  backlog_.clear();
  stopped_ = std::move(why);
}

Result<void> MirroredStore::on_mirror_error(Error error) {
  if (required_) return error;
  if (mirroring()) stop(std::move(error));
  return {};
}

Result<void> MirroredStore::write_backlog() {
  if (backlog_.empty()) return {};
  Result<void> written = mirror_->write(backlog_);
  if (written.code() == Errc::busy) return written;
  if (!written) return on_mirror_error(std::move(written).error());
  backlog_.clear();
  ++accepted_backlogs_;
  ++mirror_writes_;
  return {};
}

Result<void> MirroredStore::write(std::span<const Mutation> mutations) {
  TRY(write_backlog());
  TRY(primary_->write(mutations));
  if (!mirroring()) return {};
  for (const Mutation& mutation : mutations) {
    if (exclusion_ != nullptr && !exclusion_(mutation.key).empty()) continue;
    backlog_.push_back(mutation);
    if (touched_) touched_->insert(mutation.key);
  }
  // The write has taken effect. If the mirror refuses it, the next write or flush says so.
  (void)write_backlog();
  return {};
}

Task<Result<std::optional<std::string>>> MirroredStore::get(std::string_view key) {
  if (temporary_) return counted_get(key);
  return primary_->get(key);
}

Task<Result<ScanResult>> MirroredStore::scan(ScanOptions options) {
  if (temporary_) return counted_scan(std::move(options));
  return primary_->scan(std::move(options));
}

Task<Result<std::optional<std::string>>> MirroredStore::counted_get(std::string_view key) {
  ++temporary_reads_;
  auto value = co_await primary_->get(key);
  --temporary_reads_;
  co_return value;
}

Task<Result<ScanResult>> MirroredStore::counted_scan(ScanOptions options) {
  ++temporary_reads_;
  auto page = co_await primary_->scan(std::move(options));
  --temporary_reads_;
  co_return page;
}

Task<Result<void>> MirroredStore::flush_mirror(OrderedStore* mirror) {
  const uint64_t writes = mirror_writes_;
  Result<void> flushed = co_await mirror->flush();
  if (!flushed && mirror == primary_) co_return flushed;
  if (!flushed) co_return on_mirror_error(std::move(flushed).error());
  flushed_mirror_writes_ = std::max(flushed_mirror_writes_, writes);
  co_return Result<void>{};
}

// The backlog that exists now. Later writes may leave another one.
Task<Result<void>> MirroredStore::drain_backlog() {
  const uint64_t accepted = accepted_backlogs_;
  for (int tries = 0; tries < kMirrorTries; ++tries) {
    if (accepted != accepted_backlogs_) co_return Result<void>{};
    if (Result<void> written = write_backlog(); written.code() != Errc::busy) co_return written;
    CO_TRY(co_await flush_mirror(mirror_));
    if (tries > 0) (void)co_await loop_.sleep(kMirrorPause);
  }
  co_return on_mirror_error(mirror_stalled());
}

Task<Result<void>> MirroredStore::flush() {
  CO_TRY(co_await drain_backlog());
  // Both are chosen now, because promote() may swap them meanwhile.
  OrderedStore* primary = primary_;
  if (mirroring() && flushed_mirror_writes_ != mirror_writes_) CO_TRY(co_await flush_mirror(mirror_));
  co_return co_await primary->flush();
}

Task<Result<MirroredStore::Page>> MirroredStore::compare_page(OrderedStore* mirror, std::string begin) {
  const auto excluded = [this](std::string_view key) {
    return exclusion_ == nullptr ? std::string() : exclusion_(key);
  };
  Page page;
  std::vector<KeyValue> wanted;
  if (std::string end = excluded(begin); !end.empty()) {
    page.next = std::move(end);
  } else {
    CO_TRY(ScanResult source, co_await primary_->scan(page_of(begin, "")));
    if (source.more) page.next = source.items.back().key + '\0';
    wanted = std::move(source.items);
    std::erase_if(wanted, [&](const KeyValue& item) { return !excluded(item.key).empty(); });
  }
  CO_TRY(ScanResult actual, co_await mirror->scan(page_of(std::move(begin), page.next.value_or(""))));
  if (actual.more) {
    page.next = actual.items.back().key + '\0';
    std::erase_if(wanted, [&](const KeyValue& item) { return item.key >= *page.next; });
  }
  page.fixes = difference_of(std::move(wanted), std::move(actual.items));
  co_return page;
}

Task<Result<void>> MirroredStore::apply_fixes(std::vector<Mutation> fixes) {
  for (int tries = 0; tries < kMirrorTries; ++tries) {
    if (!mirroring()) co_return stopped_;
    std::erase_if(fixes, [this](const Mutation& fix) { return touched_->contains(fix.key); });
    if (fixes.empty()) co_return Result<void>{};
    Result<void> written = mirror_->write(fixes);
    if (written) ++mirror_writes_;
    if (written.code() != Errc::busy) co_return written;
    CO_TRY(co_await flush_mirror(mirror_));
    (void)co_await loop_.sleep(kMirrorPause);
  }
  co_return mirror_stalled();
}

Task<Result<void>> MirroredStore::copy_some() {
  if (!mirroring()) co_return stopped_;
  if (!cursor_) co_return Result<void>{};
  touched_.emplace();
  Result<Page> page = co_await compare_page(mirror_, *cursor_);
  Result<void> fixed;
  if (page) fixed = co_await apply_fixes(std::move(page->fixes));
  touched_.reset();
  if (!page) co_return std::move(page).error();
  if (fixed) cursor_ = std::move(page->next);
  co_return fixed;
}

Task<uint64_t> MirroredStore::bytes_to_copy() {
  if (in_sync()) co_return 0;
  co_return co_await primary_->approximate_bytes(mirroring() ? *cursor_ : "", "");
}

Result<void> MirroredStore::require_mirror() {
  if (!mirroring()) return stopped_;
  ASSERT(temporary_ && exclusion_ == nullptr && in_sync());
  required_ = true;
  return {};
}

Task<Result<void>> MirroredStore::promote() {
  if (!temporary_) co_return Result<void>{};
  ASSERT(required_);
  while (!backlog_.empty()) CO_TRY(co_await drain_backlog());
  primary_ = std::exchange(mirror_, nullptr);
  temporary_ = false;
  required_ = false;
  co_return co_await poll_until(loop_, {kMirrorPause}, Time::never(), {}, [this] { return temporary_reads_ == 0; });
}

}  // namespace cairn::kv
