// A store whose bucket "b" gets a configuration, and short ways to write, remove and list its versions.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "object/keys.h"
#include "object/testing/store_test_fixture.h"

namespace cairn::object {

inline constexpr Duration kTestDay = seconds(86'400);

class ConfiguredTest : public StoreTest {
 public:
  using Lines = std::vector<std::string>;

  Result<BucketPtr> configure(const std::function<void(BucketConfig&)>& change) {
    const ObjectStore::BucketEdit edit = [&](BucketInfo& /*info*/, BucketConfig& config) {
      change(config);
      return Result<void>();
    };
    return wait(&Store::update_bucket, edit);
  }
  void set_versioning(Versioning versioning) {
    ASSERT_TRUE(configure([&](BucketConfig& config) { config.versioning = versioning; }));
  }
  void enable_object_lock(DefaultRetention rule = {}) {
    ASSERT_TRUE(configure([&](BucketConfig& config) {
      config.versioning = Versioning::enabled;
      config.object_lock = true;
      config.default_retention = rule;
    }));
  }

  // Calls a method of the store on the bucket.
  template <typename T, typename... Parameters, typename... Arguments>
  Result<T> wait(Task<Result<T>> (Store::*method)(Parameters...), Arguments... arguments) {
    return run(method, store.get(), std::string("b"), std::move(arguments)..., CallContext{});
  }

  // The body is also the ETag, so that listings show it.
  Result<ObjectInfo> try_write(std::string key, const std::string& body, Attributes attributes = {}) {
    TRY(const auto writer, wait(&Store::put, std::move(key)));
    TRY(run(&write_all, &world.pool, writer.get(), body, size_t{256} << 10));
    return run(&Writer::commit, writer.get(),
               Writer::Commit{.etag = body.substr(0, 16), .attributes = std::move(attributes)});
  }
  VersionId write(std::string key, const std::string& body, Attributes attributes = {}) {
    const Result<ObjectInfo> info = try_write(std::move(key), body, std::move(attributes));
    EXPECT_TRUE(info) << info.error().to_string();
    return info ? info->version : kNullVersion;
  }
  Result<std::string> read(ObjectName name, RangeChooser* chooser = nullptr) {
    TRY(const auto reader, wait(&Store::open, std::move(name), chooser));
    return run(&read_all, reader.get());
  }
  Result<Removed> erase(ObjectName name, WriteConditions conditions = {}) {
    return wait(&Store::remove, std::move(name), std::move(conditions));
  }
  // Returns the delete marker.
  VersionId hide(const std::string& key) {
    const Result<Removed> removed = erase(key);
    EXPECT_TRUE(removed && removed->delete_marker);
    return removed.value_or(Removed()).version.value_or(kNullVersion);
  }
  Usage used() { return wait(&Store::usage).value(); }

  void set_format(uint32_t format) {
    control::ClusterMap map = world.client.map();
    map.format = format;
    ++map.epoch;
    world.client.set_map(std::move(map));
  }

  // Null if the data was not shared.
  std::unique_ptr<Writer> begin_copy(ObjectName from, std::string to, std::string bucket = "b") {
    const Result<ObjectInfo> source = wait(&Store::head, std::move(from));
    const Result<BucketPtr> home = wait(&Store::find_bucket);
    auto writer = run(&Store::put, store.get(), std::move(bucket), std::move(to), CallContext{});
    if (!source || !home || !writer || !run(&Writer::share, writer->get(), CopySource{*home, *source})) return nullptr;
    return *std::move(writer);
  }
  bool copy(ObjectName from, std::string to, std::string bucket = "b") {
    const auto writer = begin_copy(std::move(from), std::move(to), std::move(bucket));
    return writer && run(&Writer::commit, writer.get(), Writer::Commit{.etag = "e"});
  }

  // "key=body" or "key=marker", with "*" behind a key's latest version.
  static std::string line_of(const ObjectInfo& version) {
    return version.key + "=" + (version.delete_marker ? "marker" : version.etag) + (version.latest ? "*" : "");
  }
  // Page by page, as a gateway continues a listing. A page's common prefixes follow its versions.
  Lines versions(ListQuery query = {}) {
    Lines lines;
    for (;;) {
      const ListResult page = wait(&Store::list_versions, query).value();
      EXPECT_LE(page.objects.size() + page.common_prefixes.size(), query.max_keys);
      for (const ObjectInfo& version : page.objects) lines.push_back(line_of(version));
      lines.insert(lines.end(), page.common_prefixes.begin(), page.common_prefixes.end());
      if (!page.truncated) return lines;
      (query.reverse ? query.end_before : query.start_after) = page.next;
      query.start_after_is_prefix = page.next_is_prefix && !query.reverse;
      query.after_version = page.next_is_prefix ? std::nullopt : std::optional(page.next_version);
    }
  }
};

}  // namespace cairn::object
