#include "object/versions/version_listing.h"

#include <algorithm>
#include <utility>

#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/versions/key_state.h"

namespace cairn::object {
namespace {

constexpr size_t kVersionsPerPage = 1000;
// As a marker: the place of an object from before versioning, whose sequence of 0 can't be told from "null".
constexpr VersionId kOldestPlace = 1;

class VersionWalk {
 public:
  VersionWalk(IndexScan& index, ListQuery query)
      : index_(index),
        bucket_(index.bucket()),
        query_(std::move(query)),
        plain_{.begin = keys::object(bucket_.id, query_.prefix)},
        history_{.begin = keys::version_prefix(bucket_.id, query_.prefix)} {
    plain_.end = kv::prefix_end(plain_.begin);
    history_.end = kv::prefix_end(history_.begin);
    plain_.delimiter = keys::delimiter_behind(plain_.begin, query_.delimiter);
    history_.delimiter = keys::delimiter_behind(history_.begin, query_.delimiter);
    plain_.reverse = history_.reverse = query_.reverse;
    if (query_.end_before.empty() || (query_.reverse && query_.after_version)) return;
    plain_.end = std::min(plain_.end, keys::object(bucket_.id, query_.end_before));
    history_.end = std::min(history_.end, keys::version_prefix(bucket_.id, query_.end_before));
  }

  Task<Result<ListResult>> run() {
    CO_TRY(co_await seek_start());
    if (query_.reverse && query_.after_version) CO_TRY(co_await seek_end());
    for (bool more = query_.max_keys > 0; more && !out_.truncated;) {
      const size_t wanted = query_.max_keys + 1 - out_.objects.size() - out_.common_prefixes.size();
      plain_.max_items = history_.max_items = std::min(wanted, kVersionsPerPage);
      // In this order, and both anew for each page: an object that gets a history in between is seen in one of them.
      CO_TRY(const auto plain, co_await index_.scan(plain_));
      CO_TRY(const auto history, co_await index_.scan(history_beside(plain)));
      CO_TRY(merge(plain, history));
      more = plain.more || history.more;
    }
    co_return std::move(out_);
  }

 private:
  // Only as far as the page of plain objects reaches, or each page would search all ranges for a history.
  kv::ScanOptions history_beside(const kv::ScanResult& plain) const {
    kv::ScanOptions options = history_;
    if (!plain.more) return options;
    const std::string last = keys::version_key_prefix(bucket_.id, keys::key_of_object(plain.items.back().key));
    if (query_.reverse) {
      options.begin = std::max(options.begin, last);
    } else {
      options.end = std::min(options.end, kv::prefix_end(last));
    }
    return options;
  }

  void skip_prefix(const std::string& prefix) {
    plain_.begin = std::max(plain_.begin, kv::prefix_end(keys::object(bucket_.id, prefix)));
    history_.begin = std::max(history_.begin, kv::prefix_end(keys::version_prefix(bucket_.id, prefix)));
  }
  // Goes on behind the version with this sequence, or without one behind all of the key.
  void skip_to(const std::string& key, std::optional<uint64_t> sequence) {
    plain_.begin = std::max(plain_.begin, keys::object(bucket_.id, key) + '\0');
    history_.begin = std::max(history_.begin, keys::version(bucket_.id, key, sequence.value_or(0)) + '\0');
  }

  // The same two in reverse.
  void skip_prefix_back(const std::string& prefix) {
    plain_.end = std::min(plain_.end, keys::object(bucket_.id, prefix));
    history_.end = std::min(history_.end, keys::version_prefix(bucket_.id, prefix));
  }
  void skip_back_to(const std::string& key, std::optional<uint64_t> sequence) {
    plain_.end = std::min(plain_.end, keys::object(bucket_.id, key));
    history_.end = std::min(history_.end, keys::version(bucket_.id, key, sequence.value_or(UINT64_MAX)));
  }

  Task<Result<void>> seek_end() {
    CO_TRY(const KeyState state, co_await index_.read_key(query_.end_before, std::nullopt));
    skip_back_to(query_.end_before, state.sequence_of(*query_.after_version).value_or(0));
    co_return Result<void>{};
  }

  Task<Result<void>> seek_start() {
    const std::string& key = query_.start_after;
    if (key.empty()) co_return Result<void>{};
    if (query_.start_after_is_prefix) {
      skip_prefix(key);
    } else if (!query_.after_version || query_.reverse || bucket_.config().versioning == Versioning::off) {
      skip_to(key, std::nullopt);
    } else {
      CO_TRY(const KeyState newest, co_await index_.read_key(key, std::nullopt));
      // Where the null version stood is forgotten with the key's last version, so those that it has now are unlisted.
      const uint64_t sequence =
          query_.after_version == kOldestPlace ? 0 : newest.sequence_of(*query_.after_version).value_or(UINT64_MAX);
      skip_to(key, sequence);
      if (newest.target() != nullptr && newest.target()->sequence >= sequence) previous_key_ = key;
    }
    co_return Result<void>{};
  }

  // Up to where one of the pages ends and has more.
  Result<void> merge(const kv::ScanResult& plain, const kv::ScanResult& history) {
    auto p = plain.items.begin();
    auto h = history.items.begin();
    while (!out_.truncated) {
      while (p != plain.items.end() && (p->key < plain_.begin || p->key >= plain_.end)) ++p;
      while (h != history.items.end() && (h->key < history_.begin || h->key >= history_.end)) ++h;
      const bool has_plain = p != plain.items.end();
      const bool has_history = h != history.items.end();
      if ((!has_plain && plain.more) || (!has_history && history.more) || (!has_plain && !has_history)) break;
      const std::optional<std::string> key = has_history ? keys::key_of_version(h->key) : std::nullopt;
      if (has_history && !key) return Error(Errc::corrupt, "a version with a malformed key");
      const auto comes_first = [&](std::string_view other) { return query_.reverse ? *key >= other : *key <= other; };
      if (has_history && (!has_plain || comes_first(keys::key_of_object(p->key)))) {
        TRY(add(*key, h->value, true));
      } else {
        TRY(add(std::string(keys::key_of_object(p->key)), p->value, false));
      }
    }
    return {};
  }

  Result<void> add(const std::string& key, std::string_view value, bool has_history) {
    // In reverse a key's newest version comes last.
    if (query_.reverse && !out_.objects.empty() && out_.objects.back().key == key) out_.objects.back().latest = false;
    out_.truncated = out_.objects.size() + out_.common_prefixes.size() == query_.max_keys;
    if (out_.truncated) return {};
    const size_t at = query_.delimiter.empty() ? std::string::npos : key.find(query_.delimiter, query_.prefix.size());
    out_.next_is_prefix = at != std::string::npos;
    out_.next = out_.next_is_prefix ? key.substr(0, at + query_.delimiter.size()) : key;
    out_.next_version = kNullVersion;
    if (out_.next_is_prefix) {
      out_.common_prefixes.push_back(out_.next);
      query_.reverse ? skip_prefix_back(out_.next) : skip_prefix(out_.next);
      return {};
    }
    TRY(const ObjectRecord record, ObjectRecord::decode(value));
    out_.objects.push_back(record.to_info(key));
    // While versioning is suspended, a write between two pages moves the null version above those already listed.
    const bool may_move = has_history && !query_.reverse && bucket_.config().versioning == Versioning::suspended;
    out_.next_version = may_move ? std::max(record.sequence, kOldestPlace) : record.version();
    out_.objects.back().latest = query_.reverse || std::exchange(previous_key_, key) != key;
    const std::optional<uint64_t> sequence = has_history ? std::optional(record.sequence) : std::nullopt;
    query_.reverse ? skip_back_to(key, sequence) : skip_to(key, sequence);
    return {};
  }

  IndexScan& index_;
  const Buckets::Ref bucket_;
  const ListQuery query_;
  kv::ScanOptions plain_;
  kv::ScanOptions history_;
  std::string previous_key_;
  ListResult out_;
};

}  // namespace

Task<Result<ListResult>> list_versions(IndexScan& index, ListQuery query) {
  VersionWalk walk(index, std::move(query));
  co_return co_await walk.run();
}

}  // namespace cairn::object
