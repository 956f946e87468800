// The part of a catch-up that copies keys. Either side may be unable to read some:
//
//   this replica   It writes the leader's keys, but can't find those that were deleted. The range becomes suspect.
//   the leader     The copy waits for another leader. After a recovery, this replica keeps its own values instead.
#include <algorithm>
#include <utility>

#include "base/sha256.h"
#include "kv/batch.h"
#include "kv/scan_cursor.h"
#include "replica/catch_up/catch_up.h"
#include "replica/kv_frames.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

constexpr size_t kKeysPerCall = 128;

// Ends the leader's page where this replica can read again, so that few keys become suspect.
Task<void> cut_after_gap(Group* copy, kv::ScanResult* page, CancelToken cancel) {
  for (size_t count = 1; count < page->items.size(); ++count) {
    kv::ScanCursor next({.begin = page->items[count - 1].key + '\0', .max_items = 1});
    if (!co_await copy->kv_next_page(&next, cancel)) continue;
    page->items.resize(count);
    page->more = true;
  }
}

}  // namespace

Result<void> CatchUp::may_salvage(const Error& why, std::string from_key) {
  if (context_.log.corrupt_keys().accepts_key_loss()) return {};
  if (refused_key_ != from_key) context_.log.corrupt_keys().note_keys_copied();
  refused_key_ = std::move(from_key);
  context_.log.corrupt_keys().note_leader_lacks_keys(asked_);
  return Error(Errc::unavailable, "the leader can't read some keys: " + why.message());
}

Task<Result<void>> CatchUp::scan_keys() {
  if (next_key_.empty()) context_.log.forget_suspect_keys();
  do {
    CO_TRY(co_await follow_changes({.end_key = next_key_}, &progress_.since, {}));
    CO_TRY(next_key_, co_await copy_key_page(next_key_));
  } while (!next_key_.empty());
  progress_.scan = CopyProgress::Scan::none;
  CO_TRY(co_await save_progress());
  co_return co_await follow_changes({}, &progress_.since, {});
}

Task<Result<std::string>> CatchUp::copy_key_page(std::string begin) {
  // Most of it may be here, from before or from an attempt that was cut off.
  kv::ScanCursor own_keys({.begin = begin, .max_items = SIZE_MAX, .max_bytes = methods::kPageOfKeyBytes});
  const Result<kv::ScanResult> own = co_await context_.copy.kv_next_page(&own_keys, context_.stopping);
  if (!own && own.code() != Errc::corrupt) co_return own.error();
  std::string end = own && own_keys.more() ? own_keys.rest().begin : std::string();
  srpc::Message<methods::CopyKeysRequest> request;
  request.meta.begin_bytes = static_cast<uint16_t>(begin.size());
  if (own) request.meta.digest = sha256(encode_items(*own));
  request.tail = begin + end;
  auto reply = co_await ask<methods::CopyKeys>(request);
  const bool has_gaps = reply.code() == Errc::corrupt;
  if (has_gaps) {
    CO_TRY(may_salvage(reply.error(), begin));
    reply = co_await ask<methods::SalvageKeys>(request);
  }
  if (!reply) co_return reply.error();
  context_.log.corrupt_keys().note_keys_copied();
  note_seen(reply->meta.applied);
  if (own && reply->meta.same != 0) {
    for (const kv::KeyValue& item : own->items) key_bytes_ += item.key.size() + item.value.size();
    co_return end;
  }
  const size_t bytes = reply->data.size();
  CO_TRY(kv::ScanResult page, decode_items(metadata_bytes(std::exchange(reply->data, {})), reply->meta.count));
  page.more = reply->meta.more != 0;
  if (page.more && page.items.empty())
    co_return Error(Errc::protocol_error, "copy_keys: an empty page is marked as having more items");
  if (!own) co_await cut_after_gap(&context_.copy, &page, context_.stopping);
  if (page.more) end = page.items.back().key + '\0';
  CO_TRY(co_await make_same({std::move(begin), end}, &page.items, has_gaps));
  key_bytes_ += bytes;
  CO_TRY(co_await context_.rate.take(bytes, context_.stopping));
  co_return end;
}

// The replica's keys in the range become `wanted`. Mostly they are.
Task<Result<void>> CatchUp::make_same(KeyRange range, const std::vector<kv::KeyValue>* wanted, bool has_gaps) {
  std::vector<bool> there(wanted->size());
  std::vector<kv::Mutation> mutations;
  for (kv::ScanCursor own({.begin = range.begin, .end = range.end, .max_bytes = methods::kPageOfKeyBytes});
       own.more();) {
    const Result<kv::ScanResult> page = co_await context_.copy.kv_next_page(&own, context_.stopping);
    if (page.code() == Errc::corrupt && !own.rest().skip_corrupt) {
      own.skip_corrupt();
      CO_TRY(co_await context_.log.suspect_keys({own.rest().begin, own.rest().end}));
      continue;
    }
    if (!page) co_return page.error();
    std::vector<std::string> unlisted;  // deleted, or unreadable for the leader
    for (const kv::KeyValue& item : page->items) {
      const auto found = std::ranges::lower_bound(*wanted, item.key, {}, &kv::KeyValue::key);
      if (found != wanted->end() && found->key == item.key) {
        there[static_cast<size_t>(found - wanted->begin())] = found->value == item.value;
      } else if (has_gaps) {
        unlisted.push_back(item.key);
      } else {
        mutations.push_back({.key = item.key, .value = std::nullopt});
      }
    }
    CO_TRY(co_await copy_changed_keys(&unlisted));
    // Deletes of keys that only the replica has, however many.
    if (own.more()) CO_TRY(co_await target_.put(std::exchange(mutations, {})));
  }
  for (size_t i = 0; i < wanted->size(); ++i) {
    if (!there[i]) mutations.push_back({.key = (*wanted)[i].key, .value = (*wanted)[i].value});
  }
  co_return co_await target_.put(std::move(mutations));
}

Task<Result<void>> CatchUp::copy_changed_keys(const std::vector<std::string>* keys) {
  for (size_t at = 0; at < keys->size();) {
    kv::ScanResult wanted;
    for (size_t i = at; i < std::min(keys->size(), at + kKeysPerCall); ++i) wanted.items.push_back({(*keys)[i], {}});
    srpc::Message<methods::CopyValuesRequest> request;
    request.meta.count = static_cast<uint32_t>(wanted.items.size());
    const std::string bytes = encode_items(wanted);
    CO_TRY(request.data,
           co_await metadata_chain(&context_.peers.pool(), bytes, mem::Purpose::internal, context_.stopping));
    const bool salvages = context_.log.corrupt_keys().accepts_key_loss();
    auto reply = salvages ? co_await ask<methods::SalvageValues>(std::move(request))
                          : co_await ask<methods::CopyValues>(std::move(request));
    if (reply.code() == Errc::corrupt) {
      CO_TRY(may_salvage(reply.error(), (*keys)[at]));
      if (salvages) ++at;
      continue;
    }
    if (!reply) co_return reply.error();
    const std::string batch = metadata_bytes(std::exchange(reply->data, {}));
    CO_TRY(auto mutations, kv::decode_batch(batch));
    if (mutations.empty() || mutations.size() > wanted.items.size()) {
      co_return Error(Errc::protocol_error, "copy_values: the response has the wrong number of values");
    }
    if (std::ranges::count(mutations, refused_key_, &kv::Mutation::key) != 0)
      context_.log.corrupt_keys().note_keys_copied();
    at += mutations.size();
    key_bytes_ += batch.size();
    CO_TRY(co_await target_.put(std::move(mutations)));
    if (paced_) CO_TRY(co_await context_.rate.take(batch.size(), context_.stopping));
  }
  co_return Result<void>{};
}

}  // namespace cairn::replica
