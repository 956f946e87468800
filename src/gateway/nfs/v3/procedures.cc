#include "gateway/nfs/v3/procedures.h"

#include <fmt/format.h>

#include <bit>
#include <utility>

#include "base/sha256.h"
#include "gateway/nfs/stability.h"
#include "gateway/nfs/v3/results.h"

namespace cairn::nfs::v3 {
namespace {

using file::Status;

constexpr std::array<std::string_view, kProcedures + kAclProcedures - 1> kProcedureNames = {
    "null",    "getattr",     "setattr", "lookup", "access",   "readlink", "read",   "write",
    "create",  "mkdir",       "symlink", "mknod",  "remove",   "rmdir",    "rename", "link",
    "readdir", "readdirplus", "fsstat",  "fsinfo", "pathconf", "commit",   "getacl", "setacl"};

// Linux sends a call again after 60 s, and this one should have ended by then.
constexpr Duration kProcedureTime = seconds(45);

// The same on every gateway and connection, so that a retransmission is recognized after a failover.
Id128 id_of_call(const RpcCall& call) {
  XdrWriter all;
  all.fixed(bytes_of(host_of(call.peer)))
      .u32(call.head.xid)
      .u32(call.head.procedure)
      .u32(call.head.caller.uid)
      .fixed(call.arguments);
  return std::bit_cast<std::array<Id128, 2>>(sha256(all.bytes()))[0];
}

}  // namespace

Procedures::Procedures(file::FileClient& files, ExportTable& exports, Registry& registry)
    : files_(files),
      exports_(exports),
      failures_(registry.counter("nfs_failures_total", "NFS calls that failed with an I/O error or were put off")),
      io_(registry) {
  for (size_t i = 0; i < calls_.size(); ++i) {
    calls_[i] = &registry.counter("nfs_calls_total", "NFS calls by procedure",
                                  fmt::format("procedure=\"{}\"", kProcedureNames[i]));
  }
}

Task<void> Procedures::serve(RpcCall& call) {
  const uint32_t procedure = call.head.procedure;
  // Its numbers are those of GETATTR and SETATTR, which take the same path.
  const bool is_acl = call.head.program == kAclProgram;
  if (procedure >= (is_acl ? kAclProcedures : uint32_t{kProcedures})) co_return call.accept(Accept::no_procedure);
  calls_[is_acl && procedure != kNull ? kProcedures + procedure - 1 : procedure]->add();
  call.accept(Accept::success);
  if (procedure == kNull) co_return;
  const std::optional<Arguments> arguments = (is_acl ? read_acl_arguments : read_arguments)(procedure, call.arguments);
  if (!arguments || arguments->data_bytes != call.data.size()) {
    call.data.clear();
    co_return call.accept(Accept::garbage_arguments);
  }
  const uint32_t status = co_await execute(call, *arguments);
  if (status != status_code(Status::ok)) write_failure(call, status);
  if (status == status_code(Status::io_error) || status == status_code(Status::unavailable)) failures_.add();
  call.hangs_up = arguments->changes && status == status_code(Status::unavailable);
}

file::FsResult<file::Request> Procedures::make_request(const RpcCall& call, const Arguments& arguments,
                                                       const Grant& grant, const Handle& handle,
                                                       const std::optional<Handle>& other) {
  if (other && other->file_system != handle.file_system) return Status::cross_device;
  if (!exports_.is_authentic(handle, grant) || (other && !exports_.is_authentic(*other, grant))) return Status::stale;
  if (arguments.changes && grant.read_only) return Status::read_only;
  file::Request request = grant.request(handle.node(), arguments.operation);
  if (auto* link = std::get_if<file::op::Link>(&request.operation)) link->file = other->node();
  if (auto* rename = std::get_if<file::op::Rename>(&request.operation)) rename->to_directory = other->node();
  const bool writes = call.head.procedure == kWrite && arguments.count > 0;
  if (writes || file::needs_id(request.operation)) request.id = id_of_call(call);
  if (call.head.procedure == kWrite || call.head.procedure == kCommit)
    request.stability = stability_of(call.head, writes && arguments.unstable);
  return request;
}

Task<uint32_t> Procedures::execute(RpcCall& call, const Arguments& arguments) {
  const std::optional<Handle> handle = Handle::parse(arguments.handle);
  const std::optional<Handle> other = arguments.other_handle.and_then(Handle::parse);
  if (!handle || other.has_value() != arguments.other_handle.has_value()) co_return kBadHandle;
  const uint32_t procedure = call.head.procedure;
  const Time began = files_.loop().now();
  const client::CallContext context{began + (procedure == kWrite ? kWriteTime : kProcedureTime), call.cancel};
  for (std::optional<Grant> grant = exports_.admit_from_cache(handle->file_system, call);; grant.reset()) {
    const bool cached = grant.has_value();
    if (!cached) {
      file::FsResult<Grant> admitted = co_await exports_.admit(handle->file_system, call, context);
      if (!admitted) co_return status_code(admitted.error());
      grant = *std::move(admitted);
    }
    call.admitted = true;
    file::FsResult<file::Request> request = make_request(call, arguments, *grant, *handle, other);
    if (request.status() == Status::read_only && cached) continue;  // The export may be writable by now.
    if (!request) co_return status_code(request.error());
    const file::Reply reply =
        procedure == kRead
            ? co_await files_.read(*std::move(request), arguments.offset, arguments.count, call.data, context)
        : procedure == kWrite && arguments.count > 0
            ? co_await files_.write(*std::move(request), arguments.offset, call.data.slice(0, arguments.count), context)
            : co_await files_.call(*std::move(request), context);
    if (reply.status == Status::exports_changed) continue;
    if (reply.ok() && procedure == kRead) io_.add_read(call.data.size(), files_.loop().now() - began);
    if (reply.ok() && procedure == kWrite) io_.add_write(arguments.count, files_.loop().now() - began);
    if (procedure != kRead) call.data.clear();
    const auto write_results = call.head.program == kAclProgram ? write_acl_success : write_success;
    if (reply.ok())
      write_results(call, {arguments, *grant, handle->node(), other ? other->node() : file::Node(), reply});
    co_return status_code(reply.status);
  }
}

}  // namespace cairn::nfs::v3
