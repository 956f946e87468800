// FencedStore: the manager's keys in the system group, for one term of leadership.
//
// Invariants:
// - Every batch requires this term's epoch, so none takes effect after the next term has opened.
// - Batches take effect in the order of their calls.
// - A failed batch ends the term. Callers may therefore change their memory first, and need no undo.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/environment.h"
#include "backup/jobs/named_locks.h"
#include "backup/jobs/records.h"
#include "backup/state_cell.h"
#include "client/client.h"

namespace cairn::backup {

class FencedStore {
 public:
  FencedStore(const Environment& environment, client::Client& client);

  // Fences earlier terms. If no term has stored anything, that waits until the first write.
  Task<Result<void>> open();
  bool empty() const { return !epoch_; }
  // Of the system group, when the term began.
  uint64_t last_loss() const { return last_loss_; }

  void end() { ended_.cancel(); }
  bool ended() const { return ended_.cancelled(); }
  CancelToken token() { return ended_; }
  static Error not_leading();

  Task<Result<std::optional<std::string>>> get(std::string key);
  // `prefix` ends with a slash.
  Task<Result<std::vector<kv::KeyValue>>> scan(std::string prefix);
  Task<Result<void>> write(std::vector<kv::Mutation> mutations);
  // Succeeds if all earlier writes are stored and no later term has opened.
  Task<Result<void>> confirm();

  template <typename Record>
  static kv::Mutation put(const Record& record) {
    return {record.key(), encode_manager_record(record)};
  }
  static kv::Mutation erase(std::string key) { return {std::move(key), std::nullopt}; }
  template <typename Record>
  Task<Result<void>> save(const Record& record) {
    return write({put(record)});
  }

 private:
  Task<Result<void>> claim();
  Task<Result<void>> commit(std::vector<kv::Mutation> mutations);

  Rng& rng_;
  client::Client& client_;
  const uint64_t last_loss_;
  CancelSource ended_;
  NamedLocks order_;
  std::optional<std::string> epoch_;
};

class FencedCell final : public StateCell {
 public:
  FencedCell(FencedStore& store, std::string key) : store_(store), key_(std::move(key)) {}
  Task<Result<std::string>> load() override;
  Task<Result<void>> store(std::string value) override;

 private:
  FencedStore& store_;
  const std::string key_;
};

}  // namespace cairn::backup
