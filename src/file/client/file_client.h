// FileClient: how a gateway on one reactor uses file systems. Metadata operations go to the file system's leader, and
// data goes straight to its chunks. It hides failovers until the call's deadline; then the status is `unavailable`.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>

#include "client/srpc_client.h"
#include "file/chunk_grants.h"
#include "file/protocol.h"
#include "mem/pool.h"
#include "reactor/backoff.h"

namespace cairn::file {

class Service;

class FileClient {
 public:
  using CallContext = client::CallContext;
  // All outlive the client.
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    client::SrpcClient& client;
    Service* own = nullptr;  // of this reactor; what it leads is reached without a message
  };

  explicit FileClient(const Context& context) : context_(context) {}

  // Gives the request an id if it needs one and has none.
  Task<Reply> call(Request request, CallContext context);

  // The next seven ignore the request's operation. A change that is sent again should have the same id.
  //
  // `data` gets fewer bytes only at the end of the file.
  Task<Reply> read(Request request, uint64_t offset, uint32_t length, mem::BufChain& data, CallContext context);
  // Durable when it succeeds, and atomic within each 4 MiB of the file. `data` is not empty, and its slices are as the
  // pool gives them. Whole pages are not copied. With Stability::unstable, Reply::durability says whether it is
  // durable.
  Task<Reply> write(Request request, uint64_t offset, mem::BufChain data, CallContext context);
  // The same at the end of the file, and atomic. `data` has at most 4 MiB.
  Task<Reply> append(Request request, mem::BufChain data, CallContext context);
  // The range reads as zeroes, and gives its space back. The file's size stays.
  Task<Reply> punch_hole(Request request, uint64_t offset, uint64_t length, CallContext context);
  // fallocate(): fails unless the quota and the pool have room for the range now. It reserves nothing.
  struct Allocation {
    uint64_t offset = 0;
    uint64_t length = 0;
    bool keeps_size = false;
    bool zeroes = false;
  };
  Task<Reply> allocate(Request request, Allocation range, CallContext context);
  // Reply::offset is where the next data or hole begins, or the file's size. Holes are found in units of 64 KiB.
  Task<Reply> seek(Request request, uint64_t offset, bool hole, CallContext context);
  // Copies a range of another file, or another range of this one; not atomically. Where both offsets are multiples of
  // 4 MiB, no data moves. Length 0: up to the source's end. Without a deadline, each step gets one.
  // Reply::offset is the number of bytes copied.
  struct CloneRange {
    Node source;
    uint64_t source_offset = 0;
    uint64_t offset = 0;
    uint64_t length = 0;
    bool may_be_short = false;  // a range beyond the source's end is no error
  };
  Task<Reply> clone(Request request, CloneRange range, CallContext context);

  // What has been read is not laid out as a write needs it.
  Task<FsResult<mem::BufChain>> copy_for_write(const mem::BufChain& data, CancelToken cancel);

  // For LeaseHolder.
  Task<Result<LeaseRecalls>> renew_leases(LeaseRenewal renewal, CallContext context);
  // What the leader has granted to holders of client keys.
  Task<Result<ChunkRights>> check_chunk(Id128 file_system, Id128 chunk, CallContext context);

  Loop& loop() { return context_.loop; }
  mem::Pool& pool() { return context_.pool; }
  client::Client& client() { return context_.client; }
  // Unique among all clients.
  Id128 new_id();

 private:
  struct Piece {
    ChunkWrite write;
    mem::BufChain data;
    bool aligned = false;
    Id128 id{};            // Without it, a late copy of the request would undo newer writes.
    Id128 last_of_hole{};  // see op::BeginWrite
    bool appends = false;
  };

  struct Admitted {
    Piece piece;
    ChunkPlan plan;
  };

  CallContext with_deadline(CallContext context) const;
  // For the tries of something that the leader has put off.
  Backoff new_backoff(const CallContext& context) const;
  // False: there is no time for another try. The first wait takes no time, since each copy of a chunk leads to one.
  Task<bool> may_retry(Backoff& backoff, uint32_t waits, const CallContext& context);
  // One round trip.
  Task<void> ask(const Request& request, Reply& reply, CallContext context);
  template <typename Method>
  Task<Result<void>> ask_by_message(engine::GroupId group, const Request& request, Reply& reply, CallContext context);

  Task<Status> read_piece(Request& request, Reply& reply, mem::BufChain& data, CallContext context);
  Result<void> fill_with_zeroes(mem::BufChain& data, size_t size);

  Task<void> write_piece(Request& request, Piece piece, Reply& reply, CallContext context);
  uint64_t new_ticket();
  std::string inline_bytes(const mem::BufChain& data) const;
  // The content of the planned copy, with the piece. Empty: they are written separately, and `planned` is unchanged.
  mem::BufChain merge_with_inline_data(Reply& planned, const Piece& piece);
  // Makes and installs the copy that `reply` plans. `missing`: the last source that was not found.
  // If `reply` ends with Status::ok, the piece went into the copy and is complete.
  Task<void> replace_chunk(Request& request, const Piece& piece, Reply& reply, Id128& missing, CallContext context);
  // True: the disk has refused it as overloaded.
  Task<bool> write_chunk(Request& request, const Piece& piece, Reply& reply, CallContext context);
  Task<Result<void>> change_chunk(const ChunkPlan& plan, const Piece& piece, CallContext context);
  Task<Result<void>> make_copy(const Reply& planned, CallContext context);

  // All pieces are admitted if `reply` ends with Step::access.
  Task<std::vector<Admitted>> begin_append(Request& request, mem::BufChain data, Reply& reply, CallContext context);
  Task<void> append_across_chunks(Request& request, const std::vector<Admitted>& pieces, Reply& reply,
                                  CallContext context);
  Task<void> abandon(Request request, const std::vector<Admitted>& pieces, op::EndWrite::Outcome outcome,
                     CancelToken cancel);

  // False: the bytes have to be copied.
  Task<FsResult<bool>> share_chunk(Request request, CloneRange piece, CallContext context);
  // Returns how many bytes are done: up to `rest_bytes` if the piece ends in a hole, and fewer than the piece's if the
  // source has shrunk.
  Task<FsResult<uint64_t>> copy_bytes(const Request& request, CloneRange piece, uint64_t rest_bytes,
                                      CallContext context);
  // Raises the size to at least this.
  Task<Reply> extend(Request request, uint64_t size, CallContext context);

  Context context_;
  Id128 next_id_{};
  mem::Buf zeroes_;
  // The chunks that are being copied, by file and index. Other writers wait instead of making copies of their own.
  using ChunkName = std::tuple<Id128, uint64_t, uint64_t>;
  std::map<ChunkName, std::shared_ptr<Event>> copies_;
};

}  // namespace cairn::file
