// The leader's part in appends, which are writes at an offset that it chooses.
#include "engine/geometry.h"
#include "file/operations/inodes.h"
#include "file/operations/operations.h"

namespace cairn::file {

FsResult<void> perform(const Call& call, const op::BeginAppend& operation) {
  if (operation.length > engine::kChunkBytes) return Status::invalid;
  TRY(const File file, load_to_change(call.transaction, call.request.node, call.request.caller));
  const uint64_t size = file.attributes().size;
  if (size > kMaxFileBytes - operation.length) return Status::file_too_large;
  ChunkWrite piece{operation.ticket, size, bytes_in_chunk(size, operation.length)};
  if (operation.continues) {
    // Otherwise the next chunk may have another append's bytes by now.
    if (*operation.continues != size) return Status::try_again;
    piece = {operation.ticket, size + piece.length, operation.length - piece.length};
  }
  call.reply.offset = piece.offset;
  return perform(call, op::BeginWrite{piece, operation.map_epoch, operation.data});
}

FsResult<void> perform(const Call& call, const op::EndAppend& operation) {
  FsResult<void> done = perform(call, operation.first);
  const std::optional<Attributes> before = call.reply.file.before;
  if (done) done = perform(call, operation.second);
  call.reply.file.before = before;
  // One chunk may have bytes that don't count, and not be frozen yet.
  if (!done) call.transaction.keep_writes_in_flight();
  // One piece may have been an overwrite, and the other one not.
  call.transaction.commit_now();
  return done;
}

}  // namespace cairn::file
