#include "file/leader/holes.h"

#include <string>

#include "base/assert.h"
#include "engine/geometry.h"
#include "file/leader/keys.h"
#include "file/leader/lost_mappings.h"

namespace cairn::file {
namespace {

// An index up to which the file has no mapping in [begin, end). `prefix` is empty, or that of the history.
Task<Result<uint64_t>> scan_for_mapping(const RecordStore& store, std::string prefix, Node file, uint64_t begin,
                                        uint64_t end, CancelToken cancel) {
  constexpr size_t kIndexAt = 9;
  // A snapshot has only some of the records.
  const size_t most = file.snapshot == 0 ? 1 : 256;
  if (begin >= end) co_return begin;
  CO_TRY(const kv::ScanResult page, co_await store.scan(prefix + keys::mapping(file.inode, begin),
                                                        prefix + keys::mapping(file.inode, end), most, cancel));
  uint64_t index = begin;
  for (const kv::KeyValue& item : page.items) {
    index = keys::number_at<8>(item.key, prefix.size() + kIndexAt);
    if (snapshot_has(file.snapshot, item)) co_return index;
  }
  co_return page.more ? index : end;
}

}  // namespace

bool stopped_in_hole(const Request& request, const Reply& reply) {
  if (!reply.more_entries) return false;
  const auto* seek = std::get_if<op::Seek>(&request.operation);
  return seek != nullptr ? !seek->hole : std::holds_alternative<op::BeginWrite>(request.operation);
}

Task<Result<void>> skip_hole(const RecordStore& store, Reply& reply, CancelToken cancel) {
  ASSERT(reply.offset % engine::kChunkBytes == 0);
  ASSERT(reply.file.after.has_value());
  const uint64_t begin = reply.offset / engine::kChunkBytes;
  const uint64_t last = reply.file.after->size / engine::kChunkBytes;
  // The live records first: the batch that replaces one also writes the history.
  CO_TRY(uint64_t next, co_await scan_for_mapping(store, "", reply.node, begin, last, cancel));
  if (reply.node.snapshot != 0) {
    CO_TRY(next, co_await scan_for_mapping(store, std::string(1, keys::kHistory), reply.node, begin, next, cancel));
  }
  ASSERT(next >= begin);
  reply.offset = next * engine::kChunkBytes;
  co_return Result<void>{};
}

const CompletionLog::Known* find_completed_punch(const CompletionLog& log, const Request& request) {
  const auto* piece = std::get_if<op::BeginWrite>(&request.operation);
  Id128 last;
  return piece != nullptr && piece->write.punches_hole && decode(piece->data, last) ? log.find(last) : nullptr;
}

}  // namespace cairn::file
