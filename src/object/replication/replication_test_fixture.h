// A store whose bucket "b" can replicate to a fake remote.
#pragma once

#include "base/alarms.h"
#include "object/index/split_test_fixture.h"
#include "object/replication.h"
#include "object/replication/remote_versions.h"
#include "remote/registry.h"
#include "remote/testing/fake_server.h"

namespace cairn::object {

class ReplicationTest : public SplitTest {
 public:
  using State = ReplicationState;
  using Operation = remote::FakeServer::Operation;
  using Fault = remote::FakeServer::Fault;

  ReplicationTest() {
    far.enable_lock();
    far.min_part_bytes = 1;
    server.options().epoch_unix_s = world.wall.unix_ns() / seconds(1).ns;
    remote::Registry registry(world.client);
    EXPECT_TRUE(run(&remote::Registry::create, &registry,
                    remote::Remote{Id128{{1}}, remote::FakeServer::settings("far")}, client::CallContext{}));
    store->start_worker({.replication = {.remotes = &factory,
                                         .alarms = &alarms,
                                         .poll = seconds(1),
                                         .recheck_delay = seconds(24),
                                         .buffer_bytes = 64 << 10}});
  }
  // The worker refers to the members.
  ~ReplicationTest() override {
    loop.run(&Store::close, store.get());
    store.reset();
  }

  template <typename T, typename... Parameters, typename... Arguments>
  Result<T> ask(Task<Result<T>> (Replication::*method)(Parameters...), std::string bucket, Arguments... arguments) {
    return run(method, store->replication(), std::move(bucket), std::move(arguments)..., CallContext{});
  }
  void replicate(std::vector<ReplicationRule> rules = {{.enabled = true, .delete_markers = true}}) {
    set_versioning(Versioning::enabled);
    ASSERT_TRUE(ask(&Replication::configure, "b", Replication::Rules{"far", "", std::move(rules), true}));
  }
  ReplicationStatus status() { return ask(&Replication::status, "b").value(); }
  void drain() {
    for (int i = 0; i < 60 && (status().pending > 0 || status().scanning); ++i) loop.run_for(milliseconds(500));
    EXPECT_EQ(status().pending, 0U) << status().last_error;
  }
  State state_of(ObjectName name) { return wait(&Store::head, std::move(name)).value().replication.state; }
  void edit(ObjectName name, const std::function<void(Attributes&)>& change) {
    const auto apply = [&](ObjectInfo& info) {
      change(info.attributes);
      return Result<void>();
    };
    ASSERT_TRUE(wait(&Store::update_object, std::move(name), ObjectEdit{apply}));
  }
  // All but the record of the prefix's owner.
  static Lines sent_keys(const remote::FakeBucket& bucket) {
    Lines keys = bucket.keys();
    std::erase(keys, "cairn-replication/owner");
    return keys;
  }
  // In the order of their arrival.
  Lines arrived(const std::string& key) {
    Lines lines;
    if (!far.objects.contains(key)) return lines;
    for (const auto& version : far.objects.at(key)) lines.push_back(version.is_delete_marker ? "marker" : version.body);
    return lines;
  }
  PullProgress pull(const std::string& bucket, PullLimits limits = {}) {
    (void)run(&Store::create_bucket, store.get(), bucket, std::string(), CallContext{});
    EXPECT_TRUE(ask(&Replication::start_pull, bucket, "far", limits));
    loop.run_for(seconds(4));
    PullProgress progress = ask(&Replication::pull_of, bucket).value().value();
    EXPECT_TRUE(progress.finished) << progress.obstacle;
    return progress;
  }
  // All that a pull must restore.
  Lines contents(const std::string& bucket) {
    Lines lines;
    const ListResult all = run(&Store::list_versions, store.get(), bucket, ListQuery{}, CallContext{}).value();
    for (const ObjectInfo& listed : all.objects) {
      lines.push_back(line_of(listed));
      if (listed.delete_marker) continue;
      const auto reader =
          run(&Store::open, store.get(), bucket, ObjectName(listed.key, listed.version), nullptr, CallContext{})
              .value();
      const Attributes& attributes = listed.attributes;
      lines.push_back(fmt::format("{} {} {} {} {} {} {}", listed.version, etag_of(run(&read_all, reader.get()).value()),
                                  etag_of(VersionOrigin::of(reader->info(), false).details), attributes.tags.size(),
                                  attributes.retention.until_unix_ns, attributes.legal_hold == true,
                                  std::to_underlying(listed.encryption.mode)));
    }
    return lines;
  }
  Result<ObjectInfo> receive(const std::string& body, ImportedVersion version) {
    return must_put("k", body, {.imported = std::make_shared<ImportedVersion>(std::move(version))});
  }

  remote::FakeServer server{loop};
  remote::FakeBucket& far = server.create_bucket("far");
  remote::FakeFactory factory{server, loop};
  Alarms alarms{loop};
};

}  // namespace cairn::object
