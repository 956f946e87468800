#include "object/keys.h"

#include <algorithm>

#include "client/client.h"
#include "kv/prefix_store.h"

namespace cairn::object::keys {
namespace {

constexpr size_t kTag = 2;
constexpr size_t kId = sizeof(Id128);

// A zero byte becomes 00 ff, and 00 01 ends the key: no escaped key is a prefix of another one's rest, and the order
// of keys is kept.
constexpr char kZero = '\0';
constexpr char kEscaped = '\xff';
constexpr char kEnd = '\x01';

void append_escaped(std::string& out, std::string_view key) {
  for (const char c : key) {
    out += c;
    if (c == kZero) out += kEscaped;
  }
}

template <typename Int>
std::string numbered(std::string out, Int value) {
  for (size_t i = sizeof value; i > 0; --i) out += static_cast<char>(value >> (8 * (i - 1)) & 0xff);
  return out;
}

uint32_t parse_big_endian(std::string_view bytes) {
  uint32_t value = 0;
  for (const char c : bytes) value = value << 8 | static_cast<uint8_t>(c);
  return value;
}

std::string tagged(std::string out, const Id128& id) {
  out.append(reinterpret_cast<const char*>(id.bytes.data()), id.bytes.size());
  return out;
}

Id128 id_at(std::string_view stored, size_t offset) {
  Id128 id;
  // cairn-allow(memcpy): an identifier
  std::ranges::copy(stored.substr(offset, kId), id.bytes.begin());
  return id;
}

// The escaped key between the bucket and a suffix of the given size.
std::optional<std::string> unescaped_key(std::string_view stored, size_t suffix) {
  if (stored.size() < kTag + kId + 2 + suffix) return std::nullopt;
  std::string_view escaped = stored.substr(kTag + kId, stored.size() - kTag - kId - suffix);
  if (escaped[escaped.size() - 2] != kZero || escaped.back() != kEnd) return std::nullopt;
  escaped.remove_suffix(2);
  std::string key;
  while (!escaped.empty()) {
    const char c = escaped.front();
    escaped.remove_prefix(1);
    key += c;
    if (c != kZero) continue;
    if (!escaped.starts_with(kEscaped)) return std::nullopt;
    escaped.remove_prefix(1);
  }
  return key;
}

bool has_escaped_keys(std::string_view space) {
  return space.starts_with(kVersions) || space.starts_with(kUploads) || space.starts_with(kReplicationWork);
}

}  // namespace

kv::Delimiter delimiter_behind(std::string_view stored_prefix, std::string delimiter) {
  if (!has_escaped_keys(stored_prefix)) return {std::move(delimiter), stored_prefix.size()};
  if (delimiter.contains(kZero) || delimiter.contains(kEscaped)) return {};
  return {std::move(delimiter), stored_prefix.size(), 2 + (stored_prefix.starts_with(kVersions) ? 8 : kId)};
}

std::string bucket_entry(std::string_view name) { return std::string(kBuckets).append(name); }
std::string access_key(std::string_view id) { return std::string(kAccessKeys).append(id); }

std::string settled(uint32_t session) { return numbered(std::string(kSessionCounter), session); }

std::string session(uint32_t number) { return numbered(std::string(kSessions), number); }

std::optional<uint32_t> session_of(std::string_view key) {
  if (key.size() != kTag + 4 || !key.starts_with(kSessions)) return std::nullopt;
  return parse_big_endian(key.substr(kTag));
}

std::string bucket_state(Id128 bucket) { return tagged(std::string(kBucketStates), bucket); }
std::string frozen(Id128 id) { return tagged("z/", id); }

std::string fence(uint32_t session) { return numbered("f/", session); }

std::string commit_slot(uint32_t session, uint32_t slot) { return numbered(fence(session), slot); }

std::string object(Id128 bucket, std::string_view key) { return tagged(std::string(kObjects), bucket).append(key); }
std::string small_data(Id128 bucket, DataId data) {
  return tagged(std::string(kSmallData), bucket).append(data.view());
}
std::string table(Id128 bucket, DataId data) { return tagged(std::string(kTables), bucket).append(data.view()); }

std::string shared_data(Id128 range, DataId data) {
  return tagged(std::string(kSharedData), range).append(data.view());
}
std::string hold(DataId id) { return std::string(kHolds).append(id.view()); }

std::optional<DataId> hold_of(std::string_view key) {
  DataId id;
  if (key.size() != kTag + sizeof id || !key.starts_with(kHolds)) return std::nullopt;
  std::ranges::copy(key.substr(kTag), id.bytes.begin());  // cairn-allow(memcpy): an identifier
  return id;
}

std::string upload_prefix(Id128 bucket, std::string_view key_prefix) { return bound(kUploads, bucket, key_prefix); }

std::string upload_key_prefix(Id128 bucket, std::string_view key) { return upload_prefix(bucket, key) + kZero + kEnd; }

std::string upload(Id128 bucket, std::string_view key, Id128 upload) {
  return tagged(upload_key_prefix(bucket, key), upload);
}

std::string part_prefix(Id128 bucket, Id128 upload) { return tagged(tagged(std::string(kParts), bucket), upload); }

std::string part(Id128 bucket, Id128 upload, uint32_t number) { return numbered(part_prefix(bucket, upload), number); }

std::string garbage(int64_t unix_ns, Id128 unique) {
  return tagged(numbered(std::string(kGarbage), static_cast<uint64_t>(std::max<int64_t>(unix_ns, 0))), unique);
}

std::string_view key_of_object(std::string_view stored) {
  return stored.size() < kTag + kId ? std::string_view() : stored.substr(kTag + kId);
}

std::optional<UploadKey> parse_upload(std::string_view stored) {
  std::optional<std::string> key = stored.starts_with("u/") ? unescaped_key(stored, kId) : std::nullopt;
  if (!key) return std::nullopt;
  return UploadKey{.key = *std::move(key), .upload = id_at(stored, stored.size() - kId)};
}

std::string config(Id128 bucket) { return tagged("c/", bucket); }
std::string usage_prefix(Id128 bucket) { return tagged("n/", bucket); }
std::string usage(Id128 bucket, Id128 unique) { return tagged(usage_prefix(bucket), unique); }
std::string history(Id128 bucket, std::string_view key) { return tagged("h/", bucket).append(key); }

std::string version_prefix(Id128 bucket, std::string_view key_prefix) { return bound(kVersions, bucket, key_prefix); }

std::string version_key_prefix(Id128 bucket, std::string_view key) {
  return version_prefix(bucket, key) + kZero + kEnd;
}

std::string version(Id128 bucket, std::string_view key, uint64_t sequence) {
  return numbered(version_key_prefix(bucket, key), ~sequence);
}

std::optional<std::string> key_of_version(std::string_view stored) {
  return stored.starts_with(kVersions) ? unescaped_key(stored, sizeof(uint64_t)) : std::nullopt;
}

std::string expiry(int64_t unix_s, Id128 bucket, std::string_view key) {
  return tagged(numbered(std::string(kExpiries), static_cast<uint64_t>(unix_s)), bucket).append(key);
}

std::optional<ExpiryKey> parse_expiry(std::string_view stored) {
  constexpr size_t kBucketAt = kTag + sizeof(uint64_t);
  if (stored.size() <= kBucketAt + kId) return std::nullopt;
  return ExpiryKey{.bucket = id_at(stored, kBucketAt), .key = std::string(stored.substr(kBucketAt + kId))};
}

std::string event_prefix(std::string_view webhook) { return std::string(kEvents).append(webhook) + kZero; }

std::string event(std::string_view webhook, int64_t unix_ns, Id128 unique) {
  return tagged(numbered(event_prefix(webhook), static_cast<uint64_t>(unix_ns)), unique);
}

std::string_view webhook_of_event(std::string_view stored) { return stored.substr(kTag, stored.find(kZero) - kTag); }

std::string replication_mark(std::string_view tag, Id128 bucket, std::string_view key, uint64_t sequence) {
  return numbered(bound(tag, bucket, key) + kZero + kEnd, sequence);
}

uint64_t sequence_of_mark(std::string_view stored) {
  stored.remove_prefix(stored.size() - sizeof(uint64_t));
  return uint64_t{parse_big_endian(stored.substr(0, 4))} << 32 | parse_big_endian(stored.substr(4));
}

std::string split_request(Id128 range) { return tagged(std::string(kSplitRequests), range); }
std::string space_prefix(std::string_view tag, Id128 bucket) { return tagged(std::string(tag), bucket); }
Id128 bucket_of(std::string_view stored) { return id_at(stored, kTag); }
void set_bucket(std::string& stored, Id128 bucket) { stored.replace(kTag, kId, tagged("", bucket)); }

std::string bound(std::string_view tag, Id128 bucket, std::string_view key) {
  std::string out = tagged(std::string(tag), bucket);
  has_escaped_keys(tag) ? append_escaped(out, key) : void(out.append(key));
  return out;
}

std::string key_at(std::string_view stored) {
  const std::string_view rest = key_of_object(stored);
  if (!has_escaped_keys(stored)) return std::string(rest);
  std::string key;
  for (size_t at = 0; at < rest.size(); at += rest[at] == kZero ? 2 : 1) {
    if (rest[at] == kZero && !rest.substr(at + 1).starts_with(kEscaped)) break;
    key += rest[at];
  }
  return key;
}

std::string fit(std::string limit) {
  constexpr size_t kLongest = client::Client::kMaxKeyBytes;
  // No stored key lies between the two, because it would be longer.
  return limit.size() <= kLongest ? std::move(limit) : kv::prefix_end(std::string_view(limit).substr(0, kLongest));
}

std::optional<uint32_t> part_number(std::string_view stored) {
  if (stored.size() != kTag + 2 * kId + 4) return std::nullopt;
  return parse_big_endian(stored.substr(stored.size() - 4));
}

}  // namespace cairn::object::keys
