// Clients that read and write while two nodes split their bucket's index at once, compared with a model.
#include <algorithm>
#include <map>

#include "object/index/split_test_fixture.h"

namespace cairn::object {
namespace {

// The only writer of its keys, which lie between those of the others. So it knows exactly what it must read.
class SplitClient {
 public:
  SplitClient(World& world, char name) : world_(world), store_(world.open_store()), suffix_(1, name) {}
  ~SplitClient() { world_.loop.run(&Store::close, store_.get()); }

  Task<void> work(int operations) {
    for (int i = 0; i < operations && !::testing::Test::HasFailure(); ++i) {
      // Most are near the end, where keys move.
      const auto newest = static_cast<uint64_t>(i / 3);
      const uint64_t back = rng().below(rng().chance(3, 4) ? std::min<uint64_t>(newest, 3) + 1 : newest + 1);
      const std::string key = SplitTest::key_of(newest - back) + suffix_;
      const uint64_t dice = rng().below(10);
      if (dice < 6) {
        // An error means that a response was lost; the change may have been made.
        for (bool first = true; !co_await change(key, dice, first); first = false) continue;
      } else if (dice < 8) {
        co_await check_read(key);
      } else {
        co_await check_listing(dice == 8);
      }
    }
  }

  std::map<std::string, std::string> model;

 private:
  Rng& rng() { return world_.loop.rng(); }

  Task<Result<void>> change(std::string key, uint64_t dice, bool first) {
    if (dice == 0) {
      CO_TRY(co_await store_->remove("b", key, {}, {}));
      model.erase(key);
      co_return Result<void>{};
    }
    const std::string body = pattern(dice == 1 ? kChunkedBytes : 20, rng().below(UINT32_MAX));
    if (dice == 2) {
      CO_TRY(co_await upload(key, body));
    } else {
      WriteConditions conditions;
      if (first && model.contains(key)) conditions.if_match = etag_of(model[key]);
      conditions.if_none_match_any = first && !model.contains(key);
      const Result<ObjectInfo> stored = co_await put(&world_, store_.get(), "b", key, body, conditions);
      EXPECT_TRUE(stored || client::outcome_unknown(stored.code())) << stored.error().to_string();
      if (!stored) co_return stored.error();
    }
    model[key] = body;
    co_return Result<void>{};
  }

  Task<Result<void>> upload(std::string key, std::string body) {
    const Result<void> done = co_await try_upload(key, std::move(body));
    EXPECT_TRUE(done || client::outcome_unknown(done.code())) << done.error().to_string();
    co_return done;
  }
  Task<Result<void>> try_upload(std::string key, std::string body) {
    CO_TRY(const std::string id, co_await store_->create_upload("b", key, {}, {}));
    CO_TRY(const auto part, co_await store_->put_part("b", key, id, 1, {}));
    CO_TRY(co_await write_all(&world_.pool, part.get(), body));
    CO_TRY(co_await part->commit({.etag = "e"}));
    (void)co_await world_.loop.sleep(microseconds(static_cast<int64_t>(rng().below(5000))));
    CO_TRY(const auto listed, co_await store_->list_parts("b", key, id, 0, 9, {}));
    EXPECT_EQ(listed.parts.size(), 1u);
    CO_TRY(co_await store_->complete_upload("b", key, id, {.parts = listed.parts, .etag = etag_of(body)}, {}));
    co_return Result<void>{};
  }

  Task<void> check_read(std::string key) {
    const Result<std::string> body = co_await get(store_.get(), "b", key);
    EXPECT_EQ(body.code(), model.contains(key) ? Errc::ok : Errc::not_found) << key;
    EXPECT_TRUE(!body || *body == model[key]) << key;
  }

  Task<void> check_listing(bool versions) {
    const ListQuery query{.max_keys = 10'000, .reverse = rng().chance(1, 2)};
    Result<ListResult> page;
    if (versions) {
      page = co_await store_->list_versions("b", query, {});
    } else {
      page = co_await store_->list("b", query, {});
    }
    std::vector<ObjectInfo>& objects = page.value().objects;
    if (query.reverse) std::ranges::reverse(objects);
    EXPECT_TRUE(std::ranges::is_sorted(objects, {}, &ObjectInfo::key));
    std::vector<std::string> listed;
    for (const ObjectInfo& object : objects) {
      if (object.key.ends_with(suffix_) && object.latest && !object.delete_marker)
        listed.push_back(object.key + object.etag);
    }
    std::vector<std::string> expected;
    expected.reserve(model.size());
    for (const auto& [key, body] : model) expected.push_back(key + etag_of(body));
    EXPECT_EQ(listed, expected);
  }

  World& world_;
  std::unique_ptr<Store> store_;
  std::string suffix_;
};

class SplitRaces : public SplitTest, public ::testing::WithParamInterface<int> {
 public:
  SplitRaces() {
    for (int i = 0; i < GetParam(); ++i) (void)loop.rng().below(2);
  }

  void run_clients(const std::vector<std::unique_ptr<SplitClient>>& clients) {
    using RaceFault = client::MemoryClient::Fault;
    world.client.set_fault_hook([this](client::MemoryClient::Operation call) {
      constexpr RaceFault kFaults[] = {RaceFault::lose_call, RaceFault::lose_reply, RaceFault::delay};
      const bool strikes = call == client::MemoryClient::Operation::kv_batch && loop.rng().chance(1, 60);
      return strikes ? kFaults[loop.rng().below(std::size(kFaults))] : RaceFault::none;
    });
    Scope scope(loop);
    for (const auto& client : clients) scope.spawn(&SplitClient::work, client.get(), 90);
    loop.run(&Scope::join, &scope);
    world.client.set_fault_hook({});
  }
};

TEST_P(SplitRaces, ClientsSeeExactlyWhatTheyHaveWritten) {
  if (GetParam() % 2 == 1) set_versioning(Versioning::enabled);
  for (int i = 0; i < 2; ++i) start_splitter({.versions = 16}, milliseconds(30 + i));
  std::vector<std::unique_ptr<SplitClient>> clients;
  for (const char name : {'a', 'b', 'c', 'd'}) clients.push_back(std::make_unique<SplitClient>(world, name));
  run_clients(clients);
  loop.run_for(seconds(1));
  stop_splitters();

  EXPECT_GE(ranges(), 4u);
  Usage expected;
  for (const auto& client : clients) {
    for (const auto& [key, body] : client->model) {
      EXPECT_TRUE(read(key).value_or("") == body) << key;
      expected += {.objects = 1, .bytes = static_cast<int64_t>(body.size())};
    }
  }
  EXPECT_EQ(used().objects, expected.objects);
  EXPECT_EQ(used().bytes, expected.bytes);
  EXPECT_EQ(records(keys::kObjects), expected.objects);
  EXPECT_EQ(records(keys::kBucketStates), ranges());
  EXPECT_EQ(lost_objects(), 0u);
}

Task<void> put_after(World* world, Store* store, Duration delay, Errc* result) {
  (void)co_await world->loop.sleep(delay);
  *result = (co_await put(world, store, "b", "z", "body")).code();
}

TEST_P(SplitRaces, NoPutIntoALaterRangeIsLostToARemoval) {
  fill(12);
  split_all({.versions = 8});
  for (size_t i = 0; i < 12; ++i) ASSERT_TRUE(erase(key_of(i)));
  const std::unique_ptr<Store> remover = world.open_store();
  Errc stored = Errc::unknown;
  Scope scope(loop);
  scope.spawn(&put_after, &world, store.get(), microseconds(GetParam() * 300), &stored);
  const Errc removed = run(&Store::remove_bucket, remover.get(), "b", CallContext{}).code();
  loop.run(&Scope::join, &scope);
  loop.run(&Store::close, remover.get());
  EXPECT_EQ(stored, removed == Errc::ok ? Errc::not_found : Errc::ok);
  EXPECT_EQ(records(keys::kObjects), removed == Errc::ok ? 0u : 1u);
  // What a refused removal has frozen takes writes again.
  EXPECT_EQ(try_write("z", "again").has_value(), removed != Errc::ok);
}

INSTANTIATE_TEST_SUITE_P(Seeds, SplitRaces, ::testing::Range(0, 12));

}  // namespace
}  // namespace cairn::object
