// Random changes of volumes, snapshots and clones in any order, through two reactors, against a model; at the end
// nothing is left behind.
#include <gtest/gtest.h>

#include <iterator>
#include <map>

#include "block/testing/block_world.h"
#include "control/pools.h"

namespace cairn::block {
namespace {

constexpr uint32_t kSector = 512;

// What each sector is filled with; absent: zeroes.
using Content = std::map<uint64_t, char>;

class Model {
 public:
  explicit Model(uint64_t seed) : world_(seed), rng_(seed) {}

  void run(int steps) {
    for (int i = 0; i < steps && !::testing::Test::HasFailure(); ++i) {
      step();
      world_.check_catalog();
    }
    for (const auto& [name, content] : volumes_) check_all(name, content);
    remove_everything();
  }

 private:
  template <typename Map>
  auto& any(Map& map) {
    return *std::next(map.begin(), static_cast<ptrdiff_t>(rng_.below(map.size())));
  }
  // Near the ends of pages and chunks, and often where somebody else was.
  Range any_range() {
    const uint64_t around[] = {0, 4'096, kChunk, 2 * kChunk};
    const uint64_t first = around[rng_.below(4)] / kSector + rng_.below(12);
    return {first * kSector, (1 + rng_.below(20)) * kSector};
  }
  std::string fresh_name() { return "n" + std::to_string(++names_); }

  void step() {
    const uint64_t dice = rng_.below(100);
    if (volumes_.empty() || dice < 4) {
      const std::string name = fresh_name();
      ASSERT_TRUE(world_.create(name, 3 * kChunk));
      volumes_[name];
      return;
    }
    auto& [name, content] = any(volumes_);
    if (dice < 12 || (content.empty() && dice < 40)) return copy(name, content);
    if (dice < 50) return write(name, content);
    if (dice < 60) return clear(name, content);
    if (dice < 75) return check(name, content, any_range());
    if (dice < 85) {
      const std::string snapshot = fresh_name();
      ASSERT_TRUE(world_.run(&VolumeManager::snapshot, std::vector{name}, snapshot));
      snapshots_[{name, snapshot}] = content;
      return;
    }
    if (dice < 87 && volumes_.size() > 1) return remove(name);
    if (snapshots_.empty()) return;
    const auto [key, before] = any(snapshots_);
    if (dice < 92) {
      const std::string clone = fresh_name();
      ASSERT_TRUE(world_.clone(clone, key.first, key.second));
      volumes_[clone] = before;
    } else if (dice < 95) {
      ASSERT_TRUE(world_.run(&VolumeManager::roll_back, key.first, key.second));
      volumes_[key.first] = before;
    } else {
      ASSERT_TRUE(world_.run(&VolumeManager::remove_snapshot, key.first, key.second));
      snapshots_.erase(key);
    }
  }

  void write(const std::string& name, Content& content) {
    const Range range = any_range();
    const char fill = static_cast<char>('a' + rng_.below(26));
    ASSERT_TRUE(world_.write(name, range.offset, std::string(range.length, fill), rng_.below(2)));
    for (uint64_t at = range.offset; at < range.end(); at += kSector) content[at] = fill;
  }
  void clear(const std::string& name, Content& content) {
    const Range range = rng_.chance(1, 3) ? Range{rng_.below(3) * kChunk, kChunk} : any_range();
    const auto how = rng_.chance(1, 2) ? &Volume::discard : &Volume::zero;
    ASSERT_TRUE(world_.loop.run(how, world_.volume(name, rng_.below(2)).get(), range, client::CallContext{}));
    content.erase(content.lower_bound(range.offset), content.lower_bound(range.end()));
  }
  void copy(const std::string& name, Content& content) {
    const auto& [source, from] = any(volumes_);
    const uint64_t offset = rng_.below(3) * kChunk;
    const Range range{offset, rng_.chance(1, 2) ? Volume::kCloneGrain : 3 * kChunk - offset};
    const auto copied = world_.clone_range(source, name, range, rng_.below(2));
    if (copied.code() == Errc::unsupported) return;
    ASSERT_TRUE(copied);
    content.erase(content.lower_bound(range.offset), content.lower_bound(range.end()));
    content.insert(from.lower_bound(range.offset), from.lower_bound(range.end()));
  }
  void check(const std::string& name, const Content& content, Range range) {
    const auto found = world_.read(name, range.offset, static_cast<uint32_t>(range.length), rng_.below(2));
    ASSERT_TRUE(found) << found.error().to_string();
    std::string expected(range.length, '\0');
    for (auto at = content.lower_bound(range.offset); at != content.end() && at->first < range.end(); ++at) {
      expected.replace(at->first - range.offset, kSector, kSector, at->second);
    }
    ASSERT_TRUE(*found == expected) << name << " at " << range.offset;
  }
  void check_all(const std::string& name, const Content& content) {
    for (const uint64_t at : {uint64_t{0}, kChunk, 2 * kChunk}) check(name, content, {at, 64 * kSector});
  }
  void remove(std::string name) {
    ASSERT_TRUE(world_.run(&VolumeManager::remove, name, true));
    std::erase_if(snapshots_, [&](const auto& item) { return item.first.first == name; });
    volumes_.erase(name);
  }
  void remove_everything() {
    while (!volumes_.empty()) remove(any(volumes_).first);
    world_.loop.run_for(seconds(60));
    EXPECT_EQ(world_.manager->layers_to_clean(), 0u);
    EXPECT_TRUE(world_.client.chunks().empty());
    EXPECT_TRUE(world_.manager->catalog().layers.empty());
  }

  BlockWorld world_;
  SeededRng rng_;
  std::map<std::string, Content> volumes_;
  std::map<std::pair<std::string, std::string>, Content> snapshots_;
  int names_ = 0;
};

TEST(VolumeModel, SnapshotsAndClonesInAnyOrder) {
  for (uint64_t seed = 1; seed <= 24 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    Model(seed).run(300);
  }
}

}  // namespace
}  // namespace cairn::block
