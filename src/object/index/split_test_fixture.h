// A store in a cluster whose format lets indexes split, with other nodes that split them.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "object/index/ranges.h"
#include "object/janitor.h"
#include "object/testing/configured_test_fixture.h"

namespace cairn::object {

class SplitTest : public ConfiguredTest {
 public:
  ~SplitTest() override { stop_splitters(); }

  static std::string key_of(size_t number) { return fmt::format("key{:04}", number); }
  void fill(size_t count) {
    for (size_t i = 0; i < count; ++i) write(key_of(i), "x");
  }
  // Returns the upload, whose one part has the ETag "e".
  std::string upload_parts(const std::string& key) {
    std::string id = wait(&Store::create_upload, key, ObjectStore::UploadOptions{}).value();
    const auto part = wait(&Store::put_part, key, id, 1u).value();
    EXPECT_TRUE(run(&write_all, &world.pool, part.get(), pattern(5000, 2), size_t{1} << 20));
    EXPECT_TRUE(run(&Writer::commit, part.get(), Writer::Commit{.etag = "e"}));
    return id;
  }
  // Makes the bucket what the first release stored.
  void forget_usage() {
    const Id128 id = range_ids("b").front();
    const engine::GroupId group = world.client.group_of_key(id);
    kv::Batch batch;
    for (const auto& [key, value] : world.client.contents(group)) {
      if (key.starts_with(keys::usage_prefix(id)) || key == keys::config(id)) batch.mutations.push_back({key, {}});
    }
    batch.mutations.push_back({keys::bucket_state(id), BucketRecord{.id = id, .info = {.name = "b"}}.encode()});
    ASSERT_TRUE(
        run(&client::Client::kv_batch, &world.client, group, batch, mem::Purpose::client, client::CallContext{}));
  }

  void start_splitter(IndexLimits limits, Duration interval) {
    splitters.push_back(world.open_store());
    splitters.back()->start_worker({.lifecycle_interval = interval, .index_limits = limits});
  }
  void stop_splitters() {
    for (const auto& splitter : std::exchange(splitters, {})) loop.run(&Store::close, splitter.get());
  }
  void split_all(IndexLimits limits) {
    start_splitter(limits, milliseconds(500));
    loop.run_for(milliseconds(2900));
    stop_splitters();
  }
  void lead_only_first_range() {
    const std::vector<engine::GroupId> all = world.client.all_groups();
    std::set<engine::GroupId> others(all.begin(), all.end());
    others.erase(world.client.group_of_key(range_ids("b").front()));
    world.client.set_remote(std::move(others));
  }
  void reap_for(Duration time) {
    Janitor janitor({.loop = loop, .client = world.client, .registry = world.registry, .wall = world.wall}, {});
    janitor.start();
    loop.run_for(time);
    loop.run(&Janitor::close, &janitor);
  }

  uint64_t ranges() { return wait(&Store::index_ranges).value(); }
  uint64_t moved() { return Metrics(world.registry).index_moved.value(); }
  std::vector<Id128> range_ids(const std::string& bucket) {
    const Id128 id = run(&Store::find_bucket, store.get(), bucket, CallContext{}).value()->id;
    return run(&ranges_from, std::cref(base), id, client::CallContext{}).value();
  }
  std::vector<size_t> objects_by_range(const std::string& bucket) {
    std::vector<size_t> sizes;
    for (const Id128& id : range_ids(bucket)) sizes.push_back(records(keys::object(id, "")));
    return sizes;
  }
  // By one walk, as a sweep makes it.
  size_t unreferenced_chunks() {
    std::vector<DataId> ids;
    for (const engine::ChunkId chunk : world.client.chunks()) ids.push_back(DataId::of_chunk(chunk));
    References references(ids);
    EXPECT_TRUE(run(&References::mark, &references, std::cref(base), client::CallContext{}));
    return static_cast<size_t>(
        std::ranges::count(ids, References::State::none, [&](const DataId& id) { return references.state(id); }));
  }
  uint64_t lost_objects() {
    LostObjects finder(base, {});
    return run(&LostObjects::find, &finder).value().lost;
  }

  // As versions().
  Lines current(ListQuery query = {}) {
    for (Lines lines;;) {
      const ListResult page = wait(&Store::list, query).value();
      for (const ObjectInfo& object : page.objects) lines.push_back(line_of(object));
      lines.insert(lines.end(), page.common_prefixes.begin(), page.common_prefixes.end());
      if (!page.truncated) return lines;
      (query.reverse ? query.end_before : query.start_after) = page.next;
      query.start_after_is_prefix = page.next_is_prefix && !query.reverse;
    }
  }
  // With the number of parts of each.
  Lines uploads(ObjectStore::UploadQuery query = {}) {
    for (Lines lines;;) {
      const ObjectStore::UploadList page = wait(&Store::list_uploads, query).value();
      for (const UploadInfo& upload : page.uploads) {
        const size_t parts = wait(&Store::list_parts, upload.key, upload.upload_id, 0u, size_t{9}).value().parts.size();
        lines.push_back(fmt::format("{} {} {}", upload.key, upload.upload_id, parts));
      }
      lines.insert(lines.end(), page.common_prefixes.begin(), page.common_prefixes.end());
      if (!page.truncated) return lines;
      query.key_marker = page.next_key_marker;
      query.upload_id_marker = page.next_upload_id_marker;
    }
  }
  // All that clients can see of the bucket.
  Lines everything() {
    Lines lines = uploads();
    const ListResult all = wait(&Store::list_versions, ListQuery{}).value();
    for (const ObjectInfo& version : all.objects) {
      lines.push_back(line_of(version) + etag_of(read({version.key, version.version}).value_or("none")));
    }
    for (std::string& line : current()) lines.push_back(std::move(line));
    const Usage usage = used();
    lines.push_back(fmt::format("{} {} {} {}", usage.objects, usage.bytes, usage.versions, usage.version_bytes));
    return lines;
  }

  Scope background{loop};
  const Base base{.loop = loop, .client = world.client, .wall = world.wall, .background = background};
  std::vector<std::unique_ptr<Store>> splitters;
};

}  // namespace cairn::object
