// BackupWriter: the TreeWriter of one backup.
//
//   put, erase ──▶ look up the old entry ──▶ hash, compress ──▶ Editor, PackWriter
//                                            (several batches     (in order, and only
//                                            on the executor)     what has changed)
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "backup/repository/chain_cell.h"
#include "backup/tree/editor.h"
#include "backup/tree/stored_tree.h"

namespace cairn::backup::repo {

class BackupWriter final : public TreeWriter {
 public:
  BackupWriter(Bucket& bucket, ChainCell& cell, Checkpoint start);

  TreeReader& base() override { return base_; }
  Task<Result<void>> put(std::string key, std::string value, std::string data) override;
  Task<Result<void>> erase(KeyRange range) override;
  bool checkpoint_due() const override;
  Task<Result<void>> checkpoint(std::string position) override;

  // Repacks, and uploads all that is left. Does not store the cell.
  Task<Result<Checkpoint>> finish();
  // Required before destruction.
  Task<void> close();
  PackReader& reader() { return base_.packs(); }

 private:
  struct Edit {
    std::optional<KeyRange> erased{};  // if set, the other members are unused
    Item entry{};
    std::string data{};
    std::optional<Item> old{};
    std::optional<CompressedBlock> changed{};
  };
  struct Batch {
    Batch(Loop& loop, std::vector<Edit> all) : edits(std::move(all)), compressed(loop) {}
    std::vector<Edit> edits;
    Event compressed;
  };
  // The edits between two checkpoints.
  struct Pass {
    Pass(PackReader& reader, PackWriter& writer, const std::string& root);
    Walker lookup;
    Editor editor;
    Time started;
    std::optional<std::string> lowest_key = std::string();  // for the next edit; none after an unbounded erase
    uint64_t bytes = 0;
  };

  Result<void> check_next(const std::string& key) const;
  Task<Result<void>> queue_put(Edit edit);
  Task<Result<void>> queue_erase(KeyRange range);
  Task<Result<void>> queue(Edit edit);
  // Starts the open batch, and applies the oldest ones until at most `in_flight` remain.
  Task<Result<void>> submit(size_t in_flight);
  Task<void> compress(Batch* batch);
  Task<Result<void>> apply(Edit& edit);
  Task<Result<void>> end_pass();

  Bucket& bucket_;
  ChainCell& cell_;
  Checkpoint durable_;  // what the remote has
  uint64_t resumed_bytes_;
  StoredTree base_;
  PackWriter packs_;
  std::optional<Pass> pass_;
  std::vector<Edit> open_;
  size_t open_bytes_ = 0;
  std::deque<Batch> batches_;
  Result<void> status_;
  Scope compressions_;
};

}  // namespace cairn::backup::repo
