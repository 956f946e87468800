#include "gateway/nfs/v3/mount.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "file/catalog.h"
#include "file/exports.h"
#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v3 {
namespace {

enum MountProcedure : uint32_t { kMountNull, kMount, kDump, kUnmount, kUnmountAll, kListExports };
constexpr uint32_t kMaxPathBytes = 1024;
constexpr Duration kMountTime = seconds(20);

// Removes the first component and returns it; empty at the end.
std::string next_component(std::string_view& path) {
  path.remove_prefix(std::min(path.find_first_not_of('/'), path.size()));
  const std::string_view component = path.substr(0, path.find('/'));
  path.remove_prefix(component.size());
  return std::string(component);
}

// "/NAME", or a directory below it.
Task<file::FsResult<Handle>> find_mount_point(const RpcCall& call, std::string_view path, file::FileClient& files,
                                              ExportTable& exports, client::CallContext context) {
  const auto found = co_await file::Catalog(files).find(next_component(path), context);
  if (!found) co_return found.code() == Errc::not_found ? file::Status::not_found : file::Status::io_error;
  CO_TRY(const Grant grant, co_await exports.admit(found->id, call, context));
  file::Node node;
  for (std::string name = next_component(path); !name.empty(); name = next_component(path)) {
    const file::Reply reply = co_await files.call(grant.request(node, file::op::Lookup{name}), context);
    if (!reply.ok()) co_return reply.status;
    if (!reply.file.after->is_directory()) co_return file::Status::not_directory;
    node = reply.node;
  }
  co_return grant.handle_of(node);
}

// MOUNT has only some of NFS's codes.
uint32_t mount_status(file::Status status) {
  if (status == file::Status::stale) return status_code(file::Status::not_found);
  return status_code(status) > status_code(file::Status::name_too_long) ? status_code(file::Status::io_error)
                                                                        : status_code(status);
}

// Only those that the client may mount.
void write_exports(RpcCall& call, const std::vector<file::FileSystem>& all) {
  for (const file::FileSystem& file_system : all) {
    const file::Export* rule = file::find_export(file_system.config.exports, call.peer);
    if (rule == nullptr) continue;
    call.reply.flag(true).opaque("/" + file_system.config.name).flag(true).opaque(rule->network).flag(false);
  }
  call.reply.flag(false);
}

}  // namespace

Task<void> serve_mount(RpcCall& call, file::FileClient& files, ExportTable& exports) {
  const uint32_t procedure = call.head.procedure;
  if (procedure > kListExports) co_return call.accept(Accept::no_procedure);
  XdrReader reader(call.arguments);
  const std::string_view path = procedure == kMount || procedure == kUnmount ? reader.opaque(kMaxPathBytes) : "";
  if (!reader.ok()) co_return call.accept(Accept::garbage_arguments);
  call.accept(Accept::success);
  const client::CallContext context{.deadline = files.loop().now() + kMountTime, .cancel = call.cancel};
  if (procedure == kMount) {
    constexpr uint32_t kAuthSysFlavor = 1;
    const file::FsResult<Handle> root = co_await find_mount_point(call, path, files, exports, context);
    call.reply.u32(mount_status(root.status()));
    if (root) call.reply.opaque(root->bytes()).u32(1).u32(kAuthSysFlavor);
  } else if (procedure == kListExports) {
    const auto all = co_await file::Catalog(files).list(context);
    all ? write_exports(call, *all) : call.accept(Accept::system_error);
  } else if (procedure == kDump) {
    call.reply.flag(false);
  }
}

}  // namespace cairn::nfs::v3
