#include "admin/routes/pools/pool_contents.h"

#include "client/outages.h"
#include "client/pagers.h"
#include "control/cluster_map.h"
#include "file/chunk_references.h"
#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/records.h"

namespace cairn::admin {
namespace {

// In the ranges that can be reached.
Task<Result<bool>> has_stored_objects(client::Client& client, Id128 id, const std::set<engine::GroupId>& unavailable) {
  while (!id.is_zero() && !unavailable.contains(client.group_of_key(id))) {
    const engine::GroupId group = client.group_of_key(id);
    for (const std::string_view tag : {object::keys::kObjects, object::keys::kVersions}) {
      const std::string prefix = object::keys::space_prefix(tag, id);
      const kv::ScanOptions one{.begin = prefix, .end = kv::prefix_end(prefix), .max_items = 1, .keys_only = true};
      CO_TRY(const auto first, co_await client::scan_all(client, group, one, {}, 1));
      if (!first.empty()) co_return true;
    }
    CO_TRY(const auto bytes, co_await client.kv_get(group, object::keys::bucket_state(id), {}));
    if (!bytes) break;
    CO_TRY(const auto record, object::BucketRecord::decode(*bytes));
    id = record.range.next;
  }
  co_return false;
}

// A bucket returns only with its first range.
Task<Result<void>> add_stored_buckets(client::Client& client, engine::GroupId group, PoolContents& contents) {
  namespace keys = object::keys;
  const kv::ScanOptions range{.begin = std::string(keys::kBucketStates), .end = kv::prefix_end(keys::kBucketStates)};
  for (client::KeyPager pages(client, group, range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next({}));
    for (const kv::KeyValue& item : items) {
      CO_TRY(const auto first, object::BucketRecord::decode(item.value));
      if (!first.range.bucket.is_zero()) continue;
      CO_TRY(const bool used, co_await has_stored_objects(client, first.id, contents.unavailable));
      if (used) contents.users.push_back("bucket " + first.info.name);
    }
  }
  co_return Result<void>{};
}

}  // namespace

Task<Result<PoolContents>> PoolContents::find(file::FileClient& files, control::PoolId pool) {
  client::Client& client = files.client();
  const std::vector<engine::GroupId> groups = client.map().pools.at(pool.value).groups;
  client::Outages outages(files.loop(), client);
  co_await outages.probe(groups, {});
  PoolContents contents{.unavailable = outages.groups()};
  for (const engine::GroupId group : groups) {
    if (outages.has(group) || client.map().is_coded(group)) continue;
    CO_TRY(co_await add_stored_buckets(client, group, contents));
    CO_TRY(const auto ids, co_await file::file_systems_in(client, group));
    for (const Id128& id : ids) {
      const file::Reply reply = co_await files.call({.file_system = id, .operation = file::op::Describe()}, {});
      if (reply.status == file::Status::stale) continue;
      if (!reply.ok()) contents.unavailable.insert(group);
      if (reply.ok() && (reply.usage.files > 1 || !reply.config->snapshots.empty()))
        contents.users.push_back("file system " + reply.config->name);
    }
  }
  co_return contents;
}

}  // namespace cairn::admin
