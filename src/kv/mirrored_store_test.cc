#include "kv/mirrored_store.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "kv/memory_store.h"
#include "kv/test_loop.h"

namespace cairn::kv {
namespace {

using KeyMap = std::map<std::string, std::string, std::less<>>;

std::string without_b(std::string_view key) { return key.starts_with('b') ? "c" : ""; }

// A shard that writes and flushes while its metadata moves from one store to another. The power fails at a chosen
// operation of either store.
class MigrationWorld {
 public:
  explicit MigrationWorld(uint64_t seed)
      : loop(seed),
        old_store(loop, {milliseconds(1), milliseconds(3)}),
        new_store(loop, {milliseconds(1), milliseconds(3)}) {
    std::vector<Mutation> first{{"count", "0"}};
    for (int i = 0; i < 24; ++i) first.push_back({fmt::format("key {}", i), std::string(40'000, 'x')});
    EXPECT_TRUE(old_store.write(first));
    EXPECT_TRUE(loop.run(&OrderedStore::flush, &old_store));
    new_store.set_unflushed_limit(3);
    const auto count_down = [this](MemoryStore::Operation) { return is_cut() ? Errc::closed : Errc::ok; };
    old_store.set_fault_hook(count_down);
    new_store.set_fault_hook(count_down);
    history_.push_back(first);
  }

  // Returns whether the power failed.
  bool live(int operations) {
    operations_left_ = operations;
    {
      MirroredStore store(loop, current(), !committed);
      Scope scope(loop);
      scope.spawn(&MigrationWorld::write, this, &store);
      if (!committed) scope.spawn(&MigrationWorld::migrate, this, &store);
      loop.run_until_idle();
    }
    old_store.crash(loop.rng());
    new_store.crash(loop.rng());
    return operations_left_ < 0;
  }

  // The store holds a prefix of the writes that covers the last flush.
  void check() {
    const size_t count = std::stoul(current().contents().at("count"));
    ASSERT_GE(count, flushed_);
    history_.resize(count + 1);
    KeyMap expected;
    for (const auto& batch : history_) {
      for (const Mutation& mutation : batch) {
        expected.erase(mutation.key);
        if (mutation.value) expected[mutation.key] = *mutation.value;
      }
    }
    ASSERT_TRUE(current().contents() == expected);
  }

  TestLoop loop;
  MemoryStore old_store;
  MemoryStore new_store;
  bool committed = false;

 private:
  MemoryStore& current() { return committed ? new_store : old_store; }
  bool is_cut() { return --operations_left_ < 0; }

  Task<void> write(MirroredStore* store) {
    for (int i = 0; i < 40; ++i) {
      const std::string count = std::to_string(history_.size());
      const std::vector<Mutation> batch{{"count", count},
                                        {fmt::format("key {}", loop.rng().below(30)), count},
                                        {fmt::format("key {}", loop.rng().below(60)), std::nullopt}};
      const Result<void> written = store->write(batch);
      if (written) history_.push_back(batch);
      if (written.code() == Errc::busy || loop.rng().chance(1, 6)) {
        const size_t covered = history_.size() - 1;
        if (co_await store->flush()) flushed_ = covered;
      }
      (void)co_await loop.sleep(microseconds(300));
    }
  }

  Task<void> migrate(MirroredStore* store) {
    store->start(new_store, nullptr);
    while (!store->in_sync()) {
      if (!co_await store->copy_some()) co_return;
    }
    if (!store->require_mirror() || !co_await store->flush()) co_return;
    (void)co_await loop.sleep(milliseconds(2));
    if (is_cut()) co_return;
    committed = true;
    (void)co_await loop.sleep(milliseconds(2));
    (void)co_await store->promote();
  }

  std::vector<std::vector<Mutation>> history_;
  size_t flushed_ = 0;
  int operations_left_ = 0;
};

TEST(MirroredStore, AMigrationSurvivesAPowerCutAtEveryOperationAndResumes) {
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    bool was_cut = true;
    for (int cut = 0; was_cut; ++cut) {
      SCOPED_TRACE(fmt::format("seed {}, cut {}", seed, cut));
      MigrationWorld world(seed);
      was_cut = world.live(cut);
      ASSERT_NO_FATAL_FAILURE(world.check());
      EXPECT_FALSE(world.live(INT32_MAX));
      ASSERT_NO_FATAL_FAILURE(world.check());
      ASSERT_TRUE(world.committed);
    }
  }
}

class Mirroring : public ::testing::Test {
 protected:
  void copy_all() {
    while (!store_.in_sync()) ASSERT_TRUE(loop_.run(&MirroredStore::copy_some, &store_));
  }
  static Result<void> put(OrderedStore& store, const std::string& key) {
    return store.write(std::vector<Mutation>{{key, "value"}});
  }

  TestLoop loop_;
  MemoryStore primary_;
  MemoryStore mirror_;
  MirroredStore store_{loop_, primary_, true};
};

TEST_F(Mirroring, ExcludedKeysStayOutOfTheMirror) {
  for (int i = 0; i < 2000; ++i) ASSERT_TRUE(put(primary_, fmt::format("b{}", i)));
  for (const char* key : {"a", "c"}) ASSERT_TRUE(put(primary_, key));
  for (const char* key : {"b1", "stale"}) ASSERT_TRUE(put(mirror_, key));
  store_.start(mirror_, &without_b);
  copy_all();
  for (const char* key : {"b new", "d"}) ASSERT_TRUE(put(store_, key));
  EXPECT_EQ(mirror_.contents(), (KeyMap{{"a", "value"}, {"c", "value"}, {"d", "value"}}));
}

TEST_F(Mirroring, AResumedCopyWritesNothingTwice) {
  for (int i = 0; i < 2000; ++i) ASSERT_TRUE(put(primary_, std::to_string(i)));
  store_.start(mirror_, nullptr);
  copy_all();
  const size_t writes = mirror_.unflushed_writes();
  store_.start(mirror_, nullptr);
  copy_all();
  EXPECT_EQ(mirror_.unflushed_writes(), writes);
}

TEST_F(Mirroring, AFailingMirrorMattersOnlyOnceItIsRequired) {
  store_.start(mirror_, nullptr);
  copy_all();
  const auto fail = [](MemoryStore::Operation) { return Errc::io_error; };
  mirror_.set_fault_hook(fail);
  EXPECT_TRUE(put(store_, "a"));
  EXPECT_TRUE(loop_.run(&OrderedStore::flush, &store_));
  EXPECT_EQ(store_.require_mirror().code(), Errc::io_error);

  mirror_.set_fault_hook({});
  store_.start(mirror_, nullptr);
  copy_all();
  mirror_.set_fault_hook(fail);
  ASSERT_TRUE(store_.require_mirror());
  EXPECT_TRUE(put(store_, "b"));
  EXPECT_EQ(loop_.run(&OrderedStore::flush, &store_).code(), Errc::io_error);
  EXPECT_EQ(put(store_, "c").code(), Errc::io_error);
  EXPECT_FALSE(primary_.contents().contains("c"));
}

}  // namespace
}  // namespace cairn::kv
