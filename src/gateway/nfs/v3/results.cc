#include "gateway/nfs/v3/results.h"

#include "gateway/nfs/access.h"
#include "gateway/nfs/stability.h"
#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v3 {
namespace {

// False: not even one entry fits.
bool write_listing(XdrWriter& out, size_t begin, const Success& done, bool plus) {
  constexpr size_t kEndBytes = 8;
  out.u64(0);
  size_t written = 0;
  for (const file::DirectoryEntry& entry : done.reply.entries) {
    const size_t before = out.size();
    out.flag(true).u64(entry.node.visible_id()).opaque(entry.name).u64(entry.cookie);
    if (plus) {
      write_attributes_if_known(out, done.grant.file_system, entry.node, entry.attributes);
      out.flag(entry.attributes.has_value());
      if (entry.attributes) out.opaque(done.grant.handle_of(entry.node).bytes());
    }
    if (out.size() - begin + kEndBytes > done.arguments.count) {
      out.truncate(before);
      break;
    }
    ++written;
  }
  out.flag(false).flag(written == done.reply.entries.size() && !done.reply.more_entries);
  return written > 0 || done.reply.entries.empty();
}

void write_usage(XdrWriter& out, const file::Reply& reply) {
  const file::Usage& usage = reply.usage;
  out.u64(usage.bytes + usage.available_bytes).u64(usage.available_bytes).u64(usage.available_bytes);
  out.u64(usage.files + usage.available_files).u64(usage.available_files).u64(usage.available_files).u32(0);
}

void write_limits(XdrWriter& out) {
  constexpr uint32_t kLinksSymlinksHomogeneousSetTime = 0x1b;
  out.u32(kMaxTransferBytes).u32(kMaxTransferBytes).u32(mem::kPage);
  out.u32(kMaxTransferBytes).u32(kMaxTransferBytes).u32(mem::kPage);
  out.u32(kMaxListingBytes / 2).u64(file::kMaxFileBytes).u32(0).u32(1).u32(kLinksSymlinksHomogeneousSetTime);
}

// False: the procedure only reads.
bool write_change(XdrWriter& out, uint32_t procedure, const Success& done) {
  const file::Reply& reply = done.reply;
  const Id128 id = done.grant.file_system;
  switch (procedure) {
    case kSetAttr:
    case kWrite:
    case kCommit:
      write_transition(out, id, done.node, reply.file);
      if (procedure == kWrite) out.u32(done.arguments.count).u32(committed_level(reply));
      if (procedure != kSetAttr) out.u64(write_verifier(reply));
      return true;
    case kCreate:
    case kMkdir:
    case kSymlink:
    case kMknod:
      out.flag(true).opaque(done.grant.handle_of(reply.node).bytes());
      [[fallthrough]];
    case kLink:
      write_attributes_if_known(out, id, reply.node, reply.file.after);
      [[fallthrough]];
    case kRemove:
    case kRmdir:
    case kRename:
      write_transition(out, id, done.node, reply.directory);
      if (procedure == kRename) write_transition(out, id, done.other, reply.to_directory);
      return true;
    default:
      return false;
  }
}

}  // namespace

void write_success(RpcCall& call, const Success& done) {
  XdrWriter& out = call.reply;
  const uint32_t procedure = call.head.procedure;
  const file::Reply& reply = done.reply;
  const Id128 id = done.grant.file_system;
  const size_t begin = out.size();
  out.u32(status_code(file::Status::ok));
  if (write_change(out, procedure, done)) return;
  if (procedure == kGetAttr) return write_attributes(out, id, done.node, *reply.file.after);
  if (procedure == kLookup) out.opaque(done.grant.handle_of(reply.node).bytes());
  write_attributes_if_known(out, id, reply.node, reply.file.after);
  switch (procedure) {
    case kLookup:
      return write_attributes_if_known(out, id, done.node, reply.directory.after);
    case kAccess:
      out.u32(rights_to(done.grant, done.node, *reply.file.after) & done.arguments.count);
      return;
    case kReadLink:
      out.opaque(reply.data);
      return;
    case kRead: {
      const auto count = static_cast<uint32_t>(call.data.size());
      out.u32(count).flag(done.arguments.offset + count >= reply.file.after->size).u32(count);
      return;
    }
    case kReadDir:
    case kReadDirPlus:
      if (write_listing(out, begin, done, procedure == kReadDirPlus)) return;
      out.truncate(begin);
      return write_failure(call, kTooSmall);
    case kFsStat:
      return write_usage(out, reply);
    case kFsInfo:
      return write_limits(out);
    default:
      // No name is cut short, only root changes owners, and case matters.
      out.u32(file::kMaxLinks).u32(file::kMaxNameBytes).flag(true).flag(true).flag(false).flag(true);
  }
}

void write_failure(RpcCall& call, uint32_t status) {
  // How many optional attributes the failure of each procedure has. None is given.
  constexpr uint8_t kAttributes[kProcedures] = {0, 0, 2, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 4, 3, 1, 1, 1, 1, 1, 2};
  call.data.clear();
  call.reply.u32(status);
  const int attributes = call.head.program == kAclProgram ? 1 : kAttributes[call.head.procedure];
  for (int i = 0; i < attributes; ++i) call.reply.flag(false);
}

}  // namespace cairn::nfs::v3
