// Operations on a file's data.
#include <algorithm>
#include <utility>

#include "gateway/nfs/stability.h"
#include "gateway/nfs/v4/operations/operations.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"

namespace cairn::nfs::v4 {
namespace {

using file::Status;

// Runs `io(request)` on the current file until the exports are up to date.
template <typename Io>
Task<Outcome<file::Reply>> run_io(Compound& compound, StateId state, uint32_t access, Io io) {
  CO_TRY(Target * target, compound.file());
  if (access == file::kMayWrite) CO_TRY(co_await compound.target_to_change());
  CO_TRY(const Id128 session, compound.session_for(*target, state, access));
  for (;;) {
    file::Request request = compound.request(file::op::GetAttributes());
    request.id = compound.request_id;
    request.session = session;
    file::Reply reply = co_await io(std::move(request));
    if (reply.status == Status::exports_changed && co_await compound.must_repeat(reply)) continue;
    if (!reply.ok()) co_return co_await compound.explain(reply.status);
    target->attributes = reply.file.after;
    co_return reply;
  }
}

// Compounds that hold an earlier READ's or WRITE's pool memory while they wait for more would deadlock.
void move_earlier_data_to_heap(Compound& compound) {
  for (mem::BufChain* data : {&compound.written, &compound.call.data}) {
    if (!data->empty() && !mem::is_on_heap(*data)) *data = mem::copy_to_heap(compound.shared.pool, *data);
  }
}

// For a WRITE that is not the compound's third operation.
Task<Outcome<mem::BufChain>> copy_into_pool(Compound& compound, std::string_view bytes) {
  if (bytes.empty()) co_return mem::BufChain();
  move_earlier_data_to_heap(compound);
  mem::Pool& pool = compound.shared.pool;
  Result<mem::BufChain> data = co_await pool.alloc_chain(bytes.size(), mem::Purpose::client, compound.call.cancel);
  if (!data) co_return Code::delay;
  mem::copy_payload(pool.copied(), *data, std::as_bytes(std::span(bytes)));
  co_return *std::move(data);
}

// A reply has one place for data that is not copied.
void append_data(Compound& compound, mem::BufChain data) {
  RpcCall& call = compound.call;
  if (call.data.empty()) {
    call.data = std::move(data);
    call.data_at = compound.out.size();
    return;
  }
  std::string bytes(data.size(), '\0');
  compound.shared.pool.copied().add(bytes.size());
  data.copy_metadata_to(std::as_writable_bytes(std::span(bytes)));
  compound.out.fixed(bytes);
}

}  // namespace

Task<Done> perform(Compound& compound, const args::Read& operation) {
  // A short read is no error, and the connection has reserved memory for only so much.
  const auto length =
      static_cast<uint32_t>(std::min<uint64_t>({operation.length, kMaxTransferBytes, compound.call.reserved_bytes}));
  move_earlier_data_to_heap(compound);
  mem::BufChain data;
  const auto read = [&](file::Request request) {
    return compound.shared.files.read(std::move(request), operation.offset, length, data, compound.context());
  };
  const Loop& loop = compound.shared.files.loop();
  const Time began = loop.now();
  CO_TRY(const file::Reply reply, co_await run_io(compound, operation.state, file::kMayRead, read));
  compound.shared.io.add_read(data.size(), loop.now() - began);
  const uint64_t size = reply.file.after->size;
  compound.out.flag(operation.offset >= size || data.size() >= size - operation.offset);
  compound.out.u32(static_cast<uint32_t>(data.size()));
  append_data(compound, std::move(data));
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Write& operation) {
  mem::BufChain data = operation.data ? mem::BufChain() : compound.written;
  if (operation.data) {
    CO_TRY(data, co_await copy_into_pool(compound, *operation.data));
  }
  file::FileClient& files = compound.shared.files;
  const Time began = files.loop().now();
  const client::CallContext context{began + kWriteTime, compound.call.cancel};
  const auto write = [&](file::Request request) {
    request.stability = stability_of(compound.call.head, operation.unstable && !data.empty());
    if (!data.empty()) return files.write(std::move(request), operation.offset, data, context);
    request.id = {};
    request.operation = file::op::Seek{UINT64_MAX};  // It has the same errors for other types of files.
    return files.call(std::move(request), context);
  };
  CO_TRY(const file::Reply reply, co_await run_io(compound, operation.state, file::kMayWrite, write));
  compound.shared.io.add_write(data.size(), files.loop().now() - began);
  compound.out.u32(static_cast<uint32_t>(data.size())).u32(committed_level(reply)).u64(write_verifier(reply));
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Commit& operation) {
  CO_TRY(Target * target, compound.file());
  // The leader answers only when the file's unstable writes are stored.
  CO_TRY(const file::Reply reply, co_await compound.require(file::op::GetAttributes()));
  target->attributes = reply.file.after;
  const file::FileType type = reply.file.after->type;
  if (type == file::FileType::directory) co_return Code::isdir;
  if (type != file::FileType::regular) co_return type == file::FileType::symlink ? Code::symlink : Code::wrong_type;
  if (operation.length > UINT64_MAX - operation.offset) co_return Code::inval;
  compound.out.u64(write_verifier(reply));
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Deallocate& operation) {
  const auto punch = [&](file::Request request) {
    return compound.shared.files.punch_hole(std::move(request), operation.offset, operation.length,
                                            {.cancel = compound.call.cancel});
  };
  CO_TRY(const file::Reply reply, co_await run_io(compound, operation.state, file::kMayWrite, punch));
  const bool is_regular = !reply.file.after || reply.file.after->type == file::FileType::regular;
  co_return is_regular ? Done() : Code::wrong_type;
}

Task<Done> perform(Compound& compound, const args::Seek& operation) {
  enum Content : uint32_t { kData, kHole };
  if (operation.what > kHole) co_return Code::union_notsupp;
  const auto seek = [&](file::Request request) {
    return compound.shared.files.seek(std::move(request), operation.offset, operation.what == kHole,
                                      compound.context());
  };
  CO_TRY(const file::Reply reply, co_await run_io(compound, operation.state, file::kMayRead, seek));
  const uint64_t size = reply.file.after->size;
  // Linux's client relies on this error where lseek() has it, as Linux's server gives it.
  if (operation.offset >= size || (operation.what == kData && reply.offset >= size)) co_return Code::nxio;
  compound.out.flag(reply.offset >= size).u64(reply.offset);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Clone& operation) {
  if (!compound.saved || !compound.current) co_return Code::nofilehandle;
  if (compound.saved->grant.file_system != compound.current->grant.file_system) co_return Code::xdev;
  CO_TRY(compound.session_for(*compound.saved, operation.source_state, file::kMayRead));
  const file::FileClient::CloneRange range{compound.saved->node, operation.source_offset, operation.offset,
                                           operation.length};
  move_earlier_data_to_heap(compound);
  const auto clone = [&](file::Request request) {
    return compound.shared.files.clone(std::move(request), range, {.cancel = compound.call.cancel});
  };
  const Outcome<file::Reply> reply = co_await run_io(compound, operation.state, file::kMayWrite, clone);
  if (!reply) co_return reply.error() == Code::isdir ? Code::wrong_type : reply.error();
  co_return Done();
}

}  // namespace cairn::nfs::v4
