#include "object/index/listing.h"

#include <algorithm>
#include <utility>

#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/records.h"

namespace cairn::object {
namespace {

constexpr size_t kFirstPage = 128;
constexpr size_t kLargestPage = 1000;

// One kind of record that is listed: how its keys are stored and what is made of it.
class Space {
 public:
  virtual ~Space() = default;
  // The stored keys of all user keys that begin with `prefix` begin with this.
  virtual std::string stored_prefix(std::string_view prefix) const = 0;
  virtual Result<std::string> user_key(const kv::KeyValue& item) const = 0;
  virtual Result<void> add(std::string key, const kv::KeyValue& item) = 0;
  virtual void add_prefix(std::string prefix) = 0;
};

struct Walk {
  std::string prefix;
  std::string delimiter;
  std::string begin;  // stored key to begin at, if that is beyond the prefix's first
  size_t limit = 0;
  std::string end{};  // stored key to end before, if that is before the prefix's end
  bool reverse = false;
};

// Adds up to walk.limit keys and common prefixes. True when there are more.
Task<Result<bool>> walk_keys(IndexScan& index, Walk walk, Space& space) {
  if (walk.limit == 0) co_return false;
  std::string begin = std::max(space.stored_prefix(walk.prefix), walk.begin);
  std::string end = kv::prefix_end(space.stored_prefix(walk.prefix));
  if (!walk.end.empty()) end = std::min(end, walk.end);
  size_t count = 0;
  size_t page_items = std::min(walk.limit + 1, kFirstPage);
  while (begin < end) {
    kv::ScanOptions options{.begin = begin, .end = end, .max_items = page_items, .reverse = walk.reverse};
    options.delimiter = keys::delimiter_behind(space.stored_prefix(walk.prefix), walk.delimiter);
    CO_TRY(const auto page, co_await index.scan(std::move(options)));
    for (const kv::KeyValue& item : page.items) {
      if (item.key < begin || item.key >= end) continue;  // under a prefix that was jumped over within this page
      CO_TRY(std::string key, space.user_key(item));
      if (count == walk.limit) co_return true;
      const size_t at = walk.delimiter.empty() ? std::string::npos : key.find(walk.delimiter, walk.prefix.size());
      ++count;
      const bool jumped = at != std::string::npos;
      if (jumped) key.resize(at + walk.delimiter.size());
      if (walk.reverse) {
        end = jumped ? space.stored_prefix(key) : item.key;
      } else {
        begin = jumped ? kv::prefix_end(space.stored_prefix(key)) : item.key + '\0';
      }
      if (jumped) {
        space.add_prefix(std::move(key));
      } else {
        CO_TRY(space.add(std::move(key), item));
      }
    }
    if (!page.more) co_return false;
    page_items = std::min({page_items * 4, kLargestPage, walk.limit + 1 - count});
  }
  co_return false;
}

class ObjectSpace final : public Space {
 public:
  ObjectSpace(Id128 bucket, ListResult& out) : bucket_(bucket), out_(out) {}

  std::string stored_prefix(std::string_view prefix) const override { return keys::object(bucket_, prefix); }
  Result<std::string> user_key(const kv::KeyValue& item) const override {
    return std::string(keys::key_of_object(item.key));
  }
  Result<void> add(std::string key, const kv::KeyValue& item) override {
    TRY(auto record, ObjectRecord::decode(item.value));
    out_.next = key;
    out_.next_is_prefix = false;
    out_.objects.push_back({.key = std::move(key),
                            .size = record.data.size,
                            .etag = std::move(record.etag),
                            .modified_unix_ns = record.modified_unix_ns,
                            .attributes = std::move(record.attributes),
                            .checksum = std::move(record.checksum),
                            .parts = {},
                            .version = record.version()});
    return {};
  }
  void add_prefix(std::string prefix) override {
    out_.next = prefix;
    out_.next_is_prefix = true;
    out_.common_prefixes.push_back(std::move(prefix));
  }

 private:
  Id128 bucket_;
  ListResult& out_;
};

class UploadSpace final : public Space {
 public:
  UploadSpace(Id128 bucket, ObjectStore::UploadList& out) : bucket_(bucket), out_(out) {}

  std::string stored_prefix(std::string_view prefix) const override { return keys::upload_prefix(bucket_, prefix); }
  Result<std::string> user_key(const kv::KeyValue& item) const override {
    auto parsed = keys::parse_upload(item.key);
    if (!parsed) return Error(Errc::corrupt, "an upload record with a malformed key");
    return std::move(parsed->key);
  }
  Result<void> add(std::string key, const kv::KeyValue& item) override {
    TRY(const auto record, UploadRecord::decode(item.value));
    out_.next_key_marker = key;
    out_.next_upload_id_marker = keys::parse_upload(item.key)->upload.to_string();
    out_.uploads.push_back({.key = std::move(key),
                            .upload_id = out_.next_upload_id_marker,
                            .initiated_unix_ns = record.initiated_unix_ns,
                            .owner = record.options.attributes.owner,
                            .checksum_algorithm = record.options.checksum_algorithm,
                            .checksum_type = record.options.checksum_type,
                            .storage_class = record.options.attributes.storage_class});
    return {};
  }
  void add_prefix(std::string prefix) override {
    out_.next_key_marker = prefix;
    out_.next_upload_id_marker.clear();
    out_.common_prefixes.push_back(std::move(prefix));
  }

 private:
  Id128 bucket_;
  ObjectStore::UploadList& out_;
};

// A marker that is a common prefix of this listing stands for everything under it.
bool is_common_prefix(const std::string& marker, const std::string& prefix, const std::string& delimiter) {
  if (delimiter.empty() || !marker.starts_with(prefix)) return false;
  const size_t at = marker.find(delimiter, prefix.size());
  return at != std::string::npos && at + delimiter.size() == marker.size();
}

}  // namespace

Task<Result<ListResult>> list_objects(IndexScan& index, ListQuery query) {
  ListResult out;
  ObjectSpace space(index.bucket().id, out);
  Walk walk{.prefix = std::move(query.prefix),
            .delimiter = std::move(query.delimiter),
            .begin = {},
            .limit = query.max_keys,
            .end = query.end_before.empty() ? "" : space.stored_prefix(query.end_before),
            .reverse = query.reverse};
  if (query.start_after_is_prefix) {
    walk.begin = kv::prefix_end(space.stored_prefix(query.start_after));
  } else if (!query.start_after.empty()) {
    walk.begin = space.stored_prefix(query.start_after) + '\0';
  }
  CO_TRY(out.truncated, co_await walk_keys(index, std::move(walk), space));
  co_return out;
}

Task<Result<ObjectStore::UploadList>> list_uploads(IndexScan& index, ObjectStore::UploadQuery query) {
  ObjectStore::UploadList out;
  UploadSpace space(index.bucket().id, out);
  Walk walk{.prefix = std::move(query.prefix),
            .delimiter = std::move(query.delimiter),
            .begin = {},
            .limit = query.max_uploads};
  const std::optional<Id128> id = Id128::parse(query.upload_id_marker);
  if (query.key_marker.empty()) {
    // From the start.
  } else if (is_common_prefix(query.key_marker, walk.prefix, walk.delimiter)) {
    walk.begin = kv::prefix_end(space.stored_prefix(query.key_marker));
  } else if (id) {
    walk.begin = keys::upload(index.bucket().id, query.key_marker, *id) + '\0';
  } else {
    walk.begin = kv::prefix_end(keys::upload_key_prefix(index.bucket().id, query.key_marker));
  }
  CO_TRY(out.truncated, co_await walk_keys(index, std::move(walk), space));
  co_return out;
}

}  // namespace cairn::object
