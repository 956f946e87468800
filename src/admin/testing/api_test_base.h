// What the tests of the admin API share: a node and its objects, faked, around volumes on a cluster in memory.
#pragma once

#include <gtest/gtest.h>

#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "admin/api.h"
#include "base/reason.h"
#include "block/testing/block_world.h"
#include "control/pools.h"
#include "object/testing/partial_store.h"

namespace cairn::admin {

// Buckets and keys in maps; fails whole when `outage` is set. Objects exist only as sizes.
class FakeObjects final : public object::PartialStore {
 public:
  using BucketInfo = object::BucketInfo;
  using CallContext = object::CallContext;

  Errc outage = Errc::ok;
  std::map<std::string, BucketInfo> buckets;
  std::map<std::string, std::map<std::string, uint64_t>> sizes;
  std::map<std::string, AccessKey> keys;

  Task<Result<BucketInfo>> add_bucket(BucketInfo info, object::BucketConfig, CallContext) override {
    if (outage != Errc::ok) co_return Error(outage);
    if (buckets.contains(info.name)) co_return Error(Errc::already_exists);
    co_return buckets[info.name] = info;
  }
  Task<Result<BucketInfo>> head_bucket(std::string name, CallContext) override {
    if (!buckets.contains(name)) co_return Error(Errc::not_found, Reason::no_bucket, "bucket");
    co_return buckets[name];
  }
  Task<Result<void>> remove_bucket(std::string name, CallContext) override {
    if (!buckets.contains(name)) co_return Error(Errc::not_found);
    if (!sizes[name].empty()) co_return Error(Errc::condition_failed);
    buckets.erase(name);
    co_return Result<void>();
  }
  Task<Result<std::vector<BucketInfo>>> list_buckets(CallContext) override {
    if (outage != Errc::ok) co_return Error(outage);
    std::vector<BucketInfo> list;
    for (const auto& [name, info] : buckets) list.push_back(info);
    co_return list;
  }
  Task<Result<object::Usage>> usage(std::string bucket, CallContext) override {
    if (outage != Errc::ok) co_return Error(outage);
    object::Usage sum;
    for (const auto& [key, size] : sizes[bucket]) sum += {.objects = 1, .bytes = static_cast<int64_t>(size)};
    co_return sum;
  }
  Task<Result<void>> put_access_key(AccessKey key, CallContext) override {
    if (keys.contains(key.access_key)) co_return Error(Errc::already_exists);
    keys[key.access_key] = key;
    co_return Result<void>();
  }
  Task<Result<AccessKey>> get_access_key(std::string, CallContext) override { co_return Errc::unsupported; }
  Task<Result<void>> remove_access_key(std::string key, CallContext) override {
    if (keys.erase(key) == 0) co_return Error(Errc::not_found);
    co_return Result<void>();
  }
  Task<Result<std::vector<AccessKey>>> list_access_keys(CallContext) override {
    std::vector<AccessKey> list;
    for (const auto& [name, key] : keys) list.push_back(key);
    co_return list;
  }

  // Not for the admin API.
  Task<Result<object::ListResult>> list(std::string, object::ListQuery, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<std::unique_ptr<object::Writer>>> put(std::string, std::string, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<object::ObjectInfo>> head(std::string, object::ObjectName, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<std::unique_ptr<object::Reader>>> open(std::string, object::ObjectName, object::RangeChooser*,
                                                     CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<object::Removed>> remove(std::string, object::ObjectName, object::WriteConditions, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<std::string>> create_upload(std::string, std::string, UploadOptions, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<UploadOptions>> head_upload(std::string, std::string, std::string, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<std::unique_ptr<object::Writer>>> put_part(std::string, std::string, std::string, uint32_t,
                                                         CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<PartList>> list_parts(std::string, std::string, std::string, uint32_t, size_t, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<object::ObjectInfo>> complete_upload(std::string, std::string, std::string, Completion,
                                                   CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<void>> abort_upload(std::string, std::string, std::string, CallContext) override {
    co_return Errc::unsupported;
  }
  Task<Result<UploadList>> list_uploads(std::string, UploadQuery, CallContext) override { co_return Errc::unsupported; }
};

class FakeNode final : public NodeView {
 public:
  explicit FakeNode(block::BlockWorld& world) : world_(world) {}

  Errc state = Errc::ok;
  std::string shard_health = "ok";
  uint64_t used = 10;
  uint64_t available = 53;
  StoreStatus store{.disk_bytes = 33};
  cluster::Health health_in_status;

  Task<Result<NodeStatus>> status() override {
    NodeStatus s;
    s.uptime_seconds = 5;
    s.cluster = health_in_status;
    s.cluster.pools = {
        {.name = "default",
         .capacity = {.total_bytes = 80, .used_bytes = used + 7, .reserve_bytes = 10, .available_bytes = available}}};
    s.store = store;
    ShardStatus first;
    first.total_bytes = 40;
    first.used_bytes = used;
    first.reserve_bytes = 5;
    first.health = "ok";
    ShardStatus second;
    second.id = 1;
    second.total_bytes = 40;
    second.freeing_bytes = 7;
    second.reserve_bytes = 5;
    second.health = shard_health;
    DeviceStatus device;
    device.path = "/d0";
    device.shards = {first, second};
    s.devices = {device};
    s.gateways = {{"s3", "127.0.0.1:9000"}};
    co_return s;
  }
  std::vector<ConfigRow> config() const override { return {{"reactors", "1", "auto", "--set", "number", "threads"}}; }
  std::string metrics() override { return "up 1\n"; }
  Result<void> ready() const override {
    if (state != Errc::ok) return Error(state, "starting");
    return {};
  }
  Task<Result<Duration>> accept_clock() override { co_return Duration(); }
  Task<Result<void>> checkpoint() override {
    if (state != Errc::ok) co_return Error(state, "device d0 is fenced");
    co_return Result<void>();
  }
  Task<Result<object::OrphanReport>> check_orphans(bool /*deletes*/, CancelToken /*cancel*/) override {
    object::OrphanReport report;
    report.chunks = 10;
    report.orphans = 1;
    report.examples = {"abc"};
    co_return report;
  }
  Task<Result<ScrubReport>> scrub(bool start) override {
    scrubbing = scrubbing || start;
    ScrubReport report;
    report.asked = scrubbing;
    report.damaged_pages = 2;
    report.damaged = {{.shard = 1, .id = "c1", .pages = {3, 4}}};
    co_return report;
  }
  bool scrubbing = false;

  Task<std::set<engine::ChunkId>> corrupt_chunks() override { co_return std::set<engine::ChunkId>(); }
  Task<Result<object::LostReport>> find_lost(CancelToken /*cancel*/) override {
    co_return object::LostReport{
        .objects = 9, .lost = 1, .names = {{.bucket = "photos", .key = "cat", .version = "v1"}}};
  }

  Task<Result<void>> salvage_device(std::string /*path*/) override {
    co_return Error(Errc::not_found, "no such device");
  }
  SalvageStatus salvage_status() const override { return {}; }
  Task<Result<DeviceAdded>> add_device(std::string path, bool /*format*/) override {
    if (path != "/dev/new") co_return Error(Errc::not_found, "no such device");
    co_return DeviceAdded{.id = kDevice, .shards = 8, .warning = "it is slow"};
  }
  Task<Result<void>> drain_device(Id128 device, bool on) override {
    draining = device == kDevice && on;
    co_return Result<void>();
  }
  Task<Result<DeviceRemoved>> remove_device(Id128 device, bool lost) override {
    if (device != kDevice) co_return Error(Errc::not_found, "no such device");
    if (!draining && !lost) co_return Error(Errc::condition_failed, "drain it first");
    co_return DeviceRemoved{.blank = !lost, .lost_groups = lost ? 3u : 0u};
  }
  Task<Result<DeviceCheck>> check_device(Id128 device) override {
    co_return DeviceCheck{
        .id = device, .path = "/d0", .read_us = 90, .flushed_write_us = 700, .slowest_us = 800, .problems = {"old"}};
  }

  static constexpr Id128 kDevice{{7}};
  bool draining = false;

  // The cluster's routes are tested on real nodes: tests/e2e/test_cluster.py.
  cluster::Operations& cluster() override { std::abort(); }
  block::VolumeManager& volumes() override { return *world_.manager; }

 private:
  block::BlockWorld& world_;
};

class ApiTest : public testing::Test {
 protected:
  class FixedClock final : public WallClock {
   public:
    int64_t unix_ns() const override { return now_unix_ns; }
    int64_t now_unix_ns = 42;
  };

  Response call(std::string method, std::string path, std::string body = "", std::string authorization = "Bearer token",
                bool from_loopback = false) {
    std::string query;
    if (const auto at = path.find('?'); at != std::string::npos) {
      query = path.substr(at + 1);
      path.resize(at);
    }
    return world_.loop.run(&Api::handle, called_,
                           Request{std::move(method), std::move(path), std::move(query), std::move(authorization),
                                   std::move(body), from_loopback});
  }
  // The value of an Authorization header.
  std::string new_token(const nlohmann::json& body) {
    const Response response = call("POST", "/v1/tokens", body.dump());
    EXPECT_EQ(response.status, 201) << response.body;
    return "Bearer " + nlohmann::json::parse(response.body).value("token", "");
  }
  // The status and the error's code, "200 " without one.
  std::string outcome(const Response& response) {
    const auto body = nlohmann::json::parse(response.body, nullptr, false);
    return std::to_string(response.status) + " " +
           (body.is_object() && body.contains("error") ? body["error"]["code"].get<std::string>() : "");
  }

  block::BlockWorld world_;
  FakeObjects objects_;
  FakeNode node_{world_};
  FixedClock wall_clock_;
  SeededRng rng_{1};
  Api api_{{node_, objects_, world_.loop, wall_clock_, rng_, world_.client}, "token"};
  Api* called_ = &api_;
};

}  // namespace cairn::admin
