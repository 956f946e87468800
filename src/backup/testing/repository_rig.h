// RepositoryRig: a repository on a fake server, and a model of what each backup must contain.
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "backup/repository/layout.h"
#include "backup/repository/repository.h"
#include "backup/testing/memory_cell.h"
#include "reactor/testing/test_loop.h"
#include "remote/testing/fake_server.h"

namespace cairn::backup::repo {

class RepositoryRig : public ::testing::Test, public WallClock {
 public:
  using Content = std::map<std::string, std::pair<std::string, std::string>>;  // the value and the data
  using Operation = remote::FakeServer::Operation;
  using Fault = remote::FakeServer::Fault;
  static constexpr Duration kDay = seconds(86400);

  void SetUp() override { restart(); }
  void TearDown() override { close_chain(); }
  int64_t unix_ns() const override { return seconds(server_.now_unix_s()).ns; }

  template <typename Function>
  auto must(Function function) {
    auto result = loop_.run(function);
    EXPECT_TRUE(result.has_value()) << result.error().to_string();
    ASSERT(result.has_value());
    return *std::move(result);
  }
  template <typename Function>
  Errc code_of(Function function) {
    return loop_.run(function).code();
  }

  Task<Result<std::unique_ptr<Repository>>> open(Repository::Options options) {
    if (options.key.empty()) options.key = std::string(64, 'a');
    return Repository::open({loop_, *this, rng_, executor_, tuning_},
                            *factory_.open(remote::FakeServer::settings("offsite")), options);
  }
  void close_chain() {
    if (chain_) loop_.run([&] { return chain_->close(); });
    chain_.reset();
  }
  // As a new leader would. It also applies changes of the tuning and of the bucket's versioning.
  void restart() {
    close_chain();
    repository_ = must([&] { return open({.create = true}); });
    chain_ = must([&] { return repository_->open_chain(&cell_, {}); });
  }

  static std::string key_at(size_t index) { return fmt::format("{:07}", index); }
  std::string noise(size_t bytes) {
    std::string data(bytes, '\0');
    rng_.fill(std::as_writable_bytes(std::span(data)));
    return data;
  }
  Content random_content(size_t count, size_t data_bytes = 500) {
    Content content;
    for (size_t i = 0; i < count; ++i) content[key_at(i)] = {"v", noise(data_bytes)};
    return content;
  }

  // Puts every entry and erases every gap, as a driver that compares everything does.
  static Task<Result<void>> write_all(TreeWriter* tree, const Content& content) {
    std::string next;
    for (const auto& [key, entry] : content) {
      CO_TRY(co_await tree->erase({next, key}));
      CO_TRY(co_await tree->put(key, entry.first, entry.second));
      if (tree->checkpoint_due()) CO_TRY(co_await tree->checkpoint(key));
      next = key + '\0';
    }
    co_return co_await tree->erase({next, ""});
  }
  Task<Result<BackupInfo>> try_backup(Chain* chain, Content content, bool full = false) {
    const Snapshot snapshot{.identity = std::to_string(snapshots_.size())};
    snapshots_[snapshot.identity] = content;
    CO_TRY(const Upload upload, co_await chain->begin(snapshot, full));
    CO_TRY(co_await write_all(upload.tree, content));
    co_return co_await chain->commit({.snapshot = snapshot});
  }
  BackupInfo back_up(const Content& content) {
    return must([&] { return try_backup(chain_.get(), content); });
  }

  static Task<Result<std::vector<Entry>>> scan_all(TreeReader* tree, TreeReader::Scan scan) {
    const auto cursor = tree->scan(std::move(scan));
    std::vector<Entry> all;
    for (;;) {
      CO_TRY(const auto entries, co_await cursor->next());
      if (entries.empty()) co_return std::move(all);
      all.insert(all.end(), entries.begin(), entries.end());
    }
  }
  Task<Result<Content>> try_restore(std::string id) {
    CO_TRY(const OpenBackup opened, co_await repository_->open_backup(id));
    CO_TRY(const auto entries, co_await scan_all(opened.tree.get(), {.with_data = true}));
    Content content;
    for (const Entry& entry : entries) content[entry.key] = {entry.value, entry.data};
    co_return std::move(content);
  }
  bool restores(const BackupInfo& info) {
    const auto content = loop_.run([&] { return try_restore(info.id); });
    return content && *content == snapshots_.at(info.snapshot.identity);
  }

  std::vector<BackupInfo> listed() {
    return must([&] { return repository_->list(chain_->id(), 0); }).backups;
  }
  void remove_backup(const BackupInfo& info) {
    must([&] { return chain_->remove({info.id}); });
  }
  PruneResult prune_after(Duration delay) {
    loop_.advance(delay);
    return must([&] { return chain_->prune(); });
  }
  std::vector<std::string> pack_names() { return bucket_.keys(packs_prefix(chain_->id())); }

 protected:
  TestLoop loop_;
  SeededRng rng_{7};
  InlineExecutor executor_{loop_};
  Tuning tuning_{.pack_bytes = 8192, .node_bytes = 256, .prune_batch_packs = 5};
  remote::FakeServer server_{loop_};
  remote::FakeBucket& bucket_ = server_.create_bucket("offsite");
  remote::FakeFactory factory_{server_, loop_};
  MemoryCell cell_;
  std::unique_ptr<Repository> repository_;
  std::unique_ptr<Chain> chain_;
  std::map<std::string, Content> snapshots_;  // by identity
};

}  // namespace cairn::backup::repo
