#include <malloc.h>

#include <algorithm>
#include <cstdlib>

#include "backup/repository/records.h"
#include "backup/testing/repository_rig.h"
#include "backup/tree/node.h"

namespace cairn::backup::repo {
namespace {

class BackupTree : public RepositoryRig {
 public:
  OpenBackup opened(const BackupInfo& info) {
    return must([&] { return repository_->open_backup(info.id); });
  }
  size_t height() const { return decode_node(ChainState::decode(cell_.stored)->head->trees.content)->level; }

  // Returns how far the heap grows, apart from the server's objects.
  Task<Result<int64_t>> write_and_scan(size_t count) {
    const auto heap_bytes = [&] {
      const auto usage = ::mallinfo2();
      return static_cast<int64_t>(usage.uordblks + usage.hblkhd - bucket_.used_bytes());
    };
    const int64_t before = heap_bytes();
    int64_t peak = before;
    CO_TRY(const Upload upload, co_await chain_->begin({}, false));
    for (size_t i = 0; i < count; ++i) {
      CO_TRY(co_await upload.tree->put(key_at(i), std::string(100, 'v'), i % 64 == 0 ? std::string(16384, 'd') : ""));
      if (i % 4096 == 0) peak = std::max(peak, heap_bytes());
    }
    CO_TRY(const BackupInfo info, co_await chain_->commit({}));
    CO_TRY(const OpenBackup backup, co_await repository_->open_backup(info.id));
    const auto cursor = backup.tree->scan({.with_data = true});
    for (size_t seen = 0; seen < count;) {
      CO_TRY(const auto entries, co_await cursor->next());
      if (entries.empty()) co_return Error(Errc::not_found, "entries are missing");
      seen += entries.size();
      peak = std::max(peak, heap_bytes());
    }
    co_return peak - before;
  }
};

TEST_F(BackupTree, RandomEditsMatchAModel) {
  tuning_.checkpoint_bytes = 9000;
  restart();
  Content content;
  BackupInfo previous = back_up(content);
  for (int round = 0; round < 30; ++round) {
    Content patched = content;
    for (uint64_t run = rng_.below(5); run > 0; --run) {
      const bool erases = rng_.chance(1, 3);
      for (uint64_t i = rng_.below(200), end = i + 1 + rng_.below(round % 2 == 0 ? 120 : 3); i < end; ++i) {
        content[key_at(i)] = {noise(rng_.chance(1, 40) ? 900 : 1), noise(rng_.below(3) * 50)};
        if (erases) content.erase(key_at(i));
      }
    }
    const BackupInfo info = back_up(content);
    const OpenBackup now = opened(info);
    const OpenBackup before = opened(previous);
    for (const Entry& entry :
         must([&] { return scan_all(now.tree.get(), {.with_data = true, .since = before.tree.get()}); })) {
      if (entry.removed) {
        EXPECT_EQ(patched.erase(entry.key), 1U);
      } else {
        EXPECT_TRUE(patched[entry.key] != std::pair(entry.value, entry.data));
        patched[entry.key] = {entry.value, entry.data};
      }
    }
    ASSERT_TRUE(patched == content) << round;

    const uint64_t first = rng_.below(300);
    const KeyRange range{key_at(first), key_at(first + 20)};
    EXPECT_EQ(std::ssize(must([&] { return scan_all(now.tree.get(), {.range = range}); })),
              std::distance(content.lower_bound(range.begin), content.lower_bound(range.end)));
    EXPECT_EQ(must([&] { return now.tree->find(range.begin); }).has_value(), content.contains(range.begin));
    uint64_t data_bytes = 0;
    for (const auto& [key, entry] : content) data_bytes += entry.second.size();
    EXPECT_EQ(info.data_bytes, data_bytes);

    remove_backup(std::exchange(previous, info));
    prune_after(kDay * 2);
    ASSERT_TRUE(restores(info)) << round;
  }
  back_up({});
  remove_backup(previous);
  prune_after(kDay * 2);
  EXPECT_TRUE(pack_names().empty());  // so the pack table has counted every byte
}

TEST_F(BackupTree, OnlyChangedPathsAreWrittenAndCompared) {
  tuning_.node_bytes = 1024;
  restart();
  Content content = random_content(2000, 100);
  const BackupInfo first = back_up(content);
  EXPECT_EQ(back_up(content).uploaded_bytes, 0U);
  content[key_at(1000)].second = "changed";
  const BackupInfo second = back_up(content);
  EXPECT_LT(second.uploaded_bytes, first.uploaded_bytes / 20);

  const OpenBackup before = opened(first);
  const OpenBackup now = opened(second);
  server_.counters() = {};
  EXPECT_EQ(must([&] { return scan_all(now.tree.get(), {.since = before.tree.get()}); }).size(), 1U);
  EXPECT_LE(server_.calls(Operation::get), 2 * height());
}

TEST_F(BackupTree, AppendsAndErasuresKeepTheTreeShallow) {
  tuning_.checkpoint_bytes = 1;
  restart();
  back_up(random_content(60, 10));
  EXPECT_LE(height(), 4U);
  back_up(random_content(1));
  EXPECT_EQ(height(), 1U);
}

TEST_F(BackupTree, BlocksAreCompressedAndReadInLargeRanges) {
  tuning_ = {};
  restart();
  Content content;
  for (size_t i = 0; i < 130; ++i) content[key_at(i)] = {"", std::string(kBlockBytes, 'x')};
  const BackupInfo info = back_up(content);
  EXPECT_LT(info.uploaded_bytes, info.data_bytes / 100);
  const OpenBackup backup = opened(info);
  const auto cursor = backup.tree->scan({.with_data = true});
  server_.counters() = {};
  EXPECT_EQ(must([&] { return cursor->next(); }).size(), 128U);
  EXPECT_EQ(server_.calls(Operation::get), 2U);
}

TEST_F(BackupTree, EachBlockOfABatchHasItsOwnHashAndIsChecked) {
  tuning_ = {};
  restart();
  Content content = random_content(30);
  content[key_at(3)].second.clear();
  content[key_at(7)].second = "short";
  const OpenBackup backup = opened(back_up(content));
  std::vector<BlockRef> refs;
  for (const Entry& entry : must([&] { return scan_all(backup.tree.get(), {.with_data = true}); })) {
    EXPECT_EQ(entry.data, content.at(entry.key).second);
    if (!entry.block) continue;
    EXPECT_EQ(entry.block->hash, sha256(entry.data));
    refs.push_back(*entry.block);
  }
  ASSERT_EQ(refs.size(), 29U);
  refs[20].hash = refs[21].hash;
  EXPECT_EQ(code_of([&] { return backup.tree->read(refs); }), Errc::corrupt);
}

TEST_F(BackupTree, BadEditsFailTheBackup) {
  TreeWriter* tree = must([&] { return chain_->begin({}, false); }).tree;
  must([&] { return tree->put("b", "", ""); });
  EXPECT_EQ(code_of([&] { return tree->put("b", "", ""); }), Errc::invalid_argument);
  EXPECT_EQ(code_of([&] { return chain_->commit({}); }), Errc::invalid_argument);
  restart();
  tree = must([&] { return chain_->begin({}, false); }).tree;
  EXPECT_EQ(code_of([&] { return tree->put("b", noise(kMaxValueBytes + 1), ""); }), Errc::too_large);
}

TEST_F(BackupTree, MalformedNodesAreRejected) {
  const BlockRef ref{.stored_bytes = 20, .plain_bytes = 4};
  EXPECT_TRUE(decode_node(encode_node({1, {{"a", "b", ref}, {"c", "c", ref}}})));
  EXPECT_FALSE(decode_node(encode_node({1, {{"a", "c", ref}, {"c", "d", ref}}})));
  EXPECT_FALSE(decode_node(encode_node({1, {{"a", "b"}}})));
  EXPECT_FALSE(decode_node(encode_node({0, {{"a", "", BlockRef{.stored_bytes = 20, .plain_bytes = 1 << 30}}}})));
}

// Keeping the entries or their data would take more than twice the budget, even in the short run.
TEST_F(BackupTree, MemoryDoesNotGrowWithTheTree) {
  tuning_ = {.pack_bytes = 256 * kKiB, .node_bytes = 2048};
  restart();
  const size_t count = std::getenv("CAIRN_TEST_FULL") != nullptr ? 1'000'000 : 60'000;
  EXPECT_LT(must([&] { return write_and_scan(count); }), 6 << 20);
}

}  // namespace
}  // namespace cairn::backup::repo
