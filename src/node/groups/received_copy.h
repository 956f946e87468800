// ReceivedCopy: a copy of a group that this node is being given (GroupHost::receive), and how it is filled.
#pragma once

#include "node/storage_node.h"
#include "replica/group_copy.h"

namespace cairn::node {

class ReceivedCopy final : private replica::ChunkReader {
 public:
  ReceivedCopy(StorageNode& node, engine::GroupId group) : node_(node), group_(group) {}

  Task<Result<void>> receive(control::ReplicaEntry place) {
    CO_TRY(co_await node_.groups().receive(group_, place, node_.stopping()));
    co_return Result<void>{};
  }
  Task<Result<void>> drop() {
    node_.groups().drop_received(group_);
    co_return Result<void>{};
  }
  // Returns the bytes that it has copied, and sets those that the copy has now. With `yields`, it is background work.
  Task<Result<uint64_t>> take(const replica::ChunkList* list, engine::Index since, bool yields,
                              uint64_t* stored_bytes) {
    yields_ = yields;
    CO_TRY(replica::Group * copy, find());
    replica::CopyTarget target(context(), *copy);
    CO_TRY(const uint64_t taken, co_await target.take(*list, since));
    CO_TRY(copy, find());
    *stored_bytes = copy->stored_bytes();
    co_return taken;
  }
  Task<Result<void>> put(std::vector<kv::Mutation> mutations) {
    CO_TRY(replica::Group * copy, find());
    replica::CopyTarget target(context(), *copy);
    co_return co_await target.put(std::move(mutations));
  }
  Task<Result<void>> put_items(std::vector<kv::KeyValue> items) {
    std::vector<kv::Mutation> mutations;
    mutations.reserve(items.size());
    for (auto& item : items) mutations.push_back({.key = std::move(item.key), .value = std::move(item.value)});
    return put(std::move(mutations));
  }
  Task<Result<void>> clear_keys() {
    CO_TRY(replica::Group * copy, find());
    co_return co_await copy->clear_keys(node_.stopping());
  }

 private:
  replica::CopyTarget::Context context() { return {node_.loop(), node_.pool(), *this, node_.stopping()}; }
  Result<replica::Group*> find() {
    replica::Group* copy = node_.groups().received(group_);
    if (copy == nullptr) return Error(Errc::unavailable, "the group's copy no longer exists");
    return copy;
  }
  Task<Result<mem::BufChain>> read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                   CancelToken cancel) override {
    if (yields_)
      CO_TRY(co_await node_.groups().background().admit(length, cancel, replica::BackgroundScheduler::Work::rebuild));
    co_return co_await node_.client().chunk_read(chunk, offset, length, {.cancel = cancel, .background = true});
  }
  Task<Result<uint64_t>> units(engine::ChunkId chunk, CancelToken cancel) override {
    return node_.client().chunk_units(chunk, {.cancel = cancel, .background = true});
  }
  uint32_t next_piece_bytes() override {
    return yields_ ? node_.groups().background().piece_bytes() : kChunkPieceBytes;
  }

  StorageNode& node_;
  engine::GroupId group_;
  bool yields_ = true;
};

}  // namespace cairn::node
