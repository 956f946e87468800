// TestSite: a cluster in memory that backs up and restores its volumes and configuration.
#pragma once

#include <gtest/gtest.h>

#include <functional>

#include "admin/testing/api_test_base.h"
#include "backup/testing/memory_cell.h"
#include "backup/volumes/volume_backup.h"
#include "object/store.h"
#include "remote/testing/fake_server.h"
#include "restore/archive.h"
#include "restore/configuration_backup.h"

namespace cairn::restore {

// Loses its leadership after some stores.
struct ExpiringCell final : backup::StateCell {
  Task<Result<std::string>> load() override { return cell.load(); }
  Task<Result<void>> store(std::string value) override {
    if (on_store) on_store();
    cell.deposed = stores_left-- <= 0;
    return cell.store(std::move(value));
  }

  backup::MemoryCell cell;
  int stores_left = 1000;
  std::function<void()> on_store;
};

struct TestSite {
  TestSite(uint8_t number, remote::FakeServer& server) : world(number), factory(server, world.loop) {
    node.available = kGiB;
    control::ClusterMap map = world.client.map();
    map.cluster = Id128{{number}};
    ++map.epoch;
    world.client.set_map(map);
    const std::shared_ptr<remote::S3Client> s3 = factory.open(remote::FakeServer::settings("offsite")).value();
    const backup::Repository::Options options{.key = std::string(64, 'a'), .create = true};
    repository = world.loop.run(&backup::Repository::open, environment, s3, options).value();
  }
  ~TestSite() { world.loop.run(&object::Store::close, &store); }

  void post(const std::string& path, const nlohmann::json& body) {
    const admin::Response response =
        world.loop.run(&admin::Api::handle, &api, admin::Request{"POST", path, "", "Bearer token", body.dump(), false});
    EXPECT_LT(response.status, 300) << path << ": " << response.body;
  }
  void remove(const std::string& path) {
    const admin::Response response =
        world.loop.run(&admin::Api::handle, &api, admin::Request{"DELETE", path, "", "Bearer token", "", false});
    EXPECT_LT(response.status, 300) << path << ": " << response.body;
  }
  template <typename Method, typename... Arguments>
  auto objects(Method method, Arguments... arguments) {
    return world.loop.run(method, &store, std::move(arguments)..., object::CallContext());
  }
  Task<cluster::Health> health() { co_return (co_await node.status()).value().cluster; }
  const block::Catalog& catalog() const { return world.manager->catalog(); }
  const auto& records() const { return world.client.contents(world.client.system_group()); }

  Task<Result<backup::BackupInfo>> upload(backup::Driver* driver, backup::Chain* chain, backup::Source source) {
    const Id128 id = Id128::random(world.loop.rng());
    CO_TRY(const auto taken, co_await driver->snapshot({source}, "s" + id.to_string(), {}, {}));
    CO_TRY(const backup::Upload begun, co_await chain->begin(taken.at(0), false));
    if (!planted.empty()) {
      CO_TRY(co_await write_archive(planted, *begun.tree));
      planted.clear();
      co_return co_await chain->commit({.source = source, .snapshot = taken.at(0)});
    }
    backup::Work work{id, &progress};
    backup::OpenBackup previous;
    if (source.kind == backup::SourceKind::configuration && !begun.base && !last_configuration.empty()) {
      CO_TRY(previous, co_await repository->open_backup(last_configuration));
      work.previous = &previous;
    }
    CO_TRY(const auto captured, co_await driver->capture(source, taken.at(0), begun, work));
    co_return co_await chain->commit({.source = source,
                                      .snapshot = taken.at(0),
                                      .attributes = captured.attributes,
                                      .size_bytes = captured.size_bytes});
  }
  void back_up(backup::Driver& driver) {
    const auto sources = world.loop.run(&backup::Driver::list, &driver, CancelToken()).value();
    for (const backup::Source& source : sources) {
      world.loop.run_for(seconds(1));
      const auto chain = world.loop
                             .run(&backup::Repository::open_chain, repository.get(), &chain_cells[source.id],
                                  backup::ChainOwner{world.client.map().cluster})
                             .value();
      const auto info = world.loop.run(&TestSite::upload, this, &driver, chain.get(), source);
      world.loop.run(&backup::Chain::close, chain.get());
      ASSERT_TRUE(info) << info.error().to_string();
      chains[source.name] = info->chain;
      if (source.kind == backup::SourceKind::configuration) last_configuration = info->id;
    }
  }
  void back_up() {
    back_up(*volumes);
    back_up(*settings);
  }

  Result<void> resume(backup::ClusterRestoreRequest request = {},
                      decltype(&backup::ClusterRestorer::restore) method = &backup::ClusterRestorer::restore) {
    items.clear();
    const backup::ClusterRestorer::Run run{
        std::move(request), "offsite", repository.get(), {{backup::SourceKind::volume, volumes.get()}},
        &checkpoint,        &items,    {job, &progress}, as_of_unix_ns};
    return world.loop.run(method, make_cluster_restorer(environment, services).get(), run);
  }
  Result<void> restore(backup::ClusterRestoreRequest request = {}) {
    ++job.bytes[0];
    checkpoint.cell.stored.clear();
    return resume(std::move(request));
  }
  // Under the source's own name, as a job of its own.
  Task<Result<void>> restore_one(std::string id) {
    CO_TRY(backup::OpenBackup opened, co_await repository->open_backup(std::move(id)));
    const backup::RestoreTarget target{.name = opened.info.source.name, .attach = false};
    const backup::Work work{Id128::random(world.loop.rng()), &progress};
    backup::MemoryCell cell;
    CO_TRY(co_await volumes->restore({.backup = &opened, .target = target, .checkpoint = &cell}, work));
    co_return co_await volumes->publish(target, work);
  }
  std::string state(std::string_view kind, std::string_view name) const {
    const auto found =
        std::ranges::find_if(items, [&](const auto& item) { return item.kind == kind && item.name == name; });
    return found == items.end() ? "absent" : found->state;
  }
  void fill(const std::string& volume, char byte) { EXPECT_TRUE(world.write(volume, 0, std::string(512, byte))); }
  char content(const std::string& volume) {
    return world.volume(volume) ? world.read(volume, 0, 512).value().at(0) : '?';
  }

  block::BlockWorld world;
  remote::FakeFactory factory;
  object::Store store{{world.loop, world.client, world.pool, world.registry, world.wall},
                      {.owner = Id128{{1}}, .life = Id128{{2}}}};
  admin::FakeNode node{world};
  admin::Api api{{node, store, world.loop, world.wall, world.loop.rng(), world.client}, "token"};
  Services services{world.loop, world.wall,     world.loop.rng(),           world.client,
                    store,      *world.manager, [this] { return health(); }};
  backup::InlineExecutor executor{world.loop};
  backup::Environment environment{world.loop, world.wall, world.loop.rng(), executor};
  std::unique_ptr<backup::Driver> volumes =
      backup::make_volume_driver(environment, {*world.manager, *world.hosts[0], world.client, world.pool});
  std::unique_ptr<backup::Driver> settings = make_configuration_driver(environment, services);
  std::unique_ptr<backup::Repository> repository;
  std::map<Id128, backup::MemoryCell> chain_cells;
  std::map<std::string, std::string> chains;  // by the source's name
  std::string last_configuration;
  Archive planted;  // the content of the next backup, for what this site cannot create
  backup::Progress progress;
  Id128 job;
  int64_t as_of_unix_ns = 0;  // of the request; `repository` does not follow it
  ExpiringCell checkpoint;
  std::vector<backup::JobItem> items;
};

}  // namespace cairn::restore
