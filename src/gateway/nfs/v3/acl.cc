#include "gateway/nfs/v3/acl.h"

#include <string>
#include <utility>
#include <vector>

#include "file/acl.h"
#include "gateway/nfs/v3/wire.h"

namespace cairn::nfs::v3 {
namespace {

// The parts of a message. The other two bits ask for the numbers of entries.
constexpr uint32_t kAccessEntries = 1;
constexpr uint32_t kDefaultEntries = 4;
constexpr uint32_t kAllAclParts = 15;
constexpr uint32_t kDefaultTagFlag = 0x1000;
constexpr uint32_t kMaxWireAclEntries = 1024;

bool names_an_id(uint16_t tag) { return tag == file::kAclUser || tag == file::kAclGroup; }

// On the wire every ACL has a mask. That of a minimal one repeats the group's permissions, and is dropped.
std::string read_acl_entries(XdrReader& reader) {
  const uint32_t count = reader.at_most(kMaxWireAclEntries);
  std::vector<file::Acl::Entry> entries(reader.at_most(count));
  if (entries.size() != count) reader.fail();
  uint16_t of_group = 0;
  for (file::Acl::Entry& entry : entries) {
    entry.tag = static_cast<uint16_t>(reader.at_most(UINT16_MAX) & ~kDefaultTagFlag);
    if (const uint32_t id = reader.u32(); names_an_id(entry.tag)) entry.id = id;
    entry.permissions = static_cast<uint16_t>(reader.at_most(UINT16_MAX));
    if (entry.tag == file::kAclOwningGroup) of_group = entry.permissions;
  }
  if (entries.size() == 4) {
    std::erase_if(entries, [of_group](const file::Acl::Entry& entry) {
      return entry.tag == file::kAclMask && entry.permissions == of_group;
    });
  }
  return count == 0 ? std::string() : file::Acl::bytes_of(std::move(entries));
}

void write_acl_entries(XdrWriter& out, const file::Acl& acl, uint32_t part, const Success& done) {
  std::vector<file::Acl::Entry> entries = acl.entries();
  if (!acl.is_extended()) entries.insert(entries.end() - 1, file::Acl::Entry{file::kAclMask, entries[1].permissions});
  out.u32(static_cast<uint32_t>(entries.size()));
  if ((done.arguments.count & part) == 0) entries.clear();
  out.u32(static_cast<uint32_t>(entries.size()));
  for (const file::Acl::Entry& entry : entries) {
    uint32_t id = names_an_id(entry.tag) ? entry.id : 0;
    if (entry.tag == file::kAclOwner) id = done.reply.file.after->uid;
    if (entry.tag == file::kAclOwningGroup) id = done.reply.file.after->gid;
    out.u32(uint32_t{entry.tag} | (part == kDefaultEntries ? kDefaultTagFlag : 0U)).u32(id).u32(entry.permissions);
  }
}

}  // namespace

std::optional<Arguments> read_acl_arguments(uint32_t procedure, std::string_view bytes) {
  XdrReader reader(bytes);
  Arguments out{
      .handle = reader.opaque(kMaxHandleBytes), .operation = file::op::GetAcls(), .changes = procedure == kSetAcl};
  out.count = reader.at_most(kAllAclParts);
  if (out.changes) {
    file::op::SetAcls change{read_acl_entries(reader), read_acl_entries(reader)};
    if ((out.count & kAccessEntries) == 0) change.access.reset();
    if ((out.count & kDefaultEntries) == 0) change.inherited.reset();
    out.operation = std::move(change);
  }
  return reader.ok() ? std::optional(std::move(out)) : std::nullopt;
}

void write_acl_success(RpcCall& call, const Success& done) {
  const std::optional<file::AclPair> acls = file::AclPair::parse(done.reply.data);
  if (!done.arguments.changes && !acls) return write_failure(call, status_code(file::Status::io_error));
  XdrWriter& out = call.reply.u32(status_code(file::Status::ok));
  write_attributes_if_known(out, done.grant.file_system, done.node, done.reply.file.after);
  if (done.arguments.changes) return;
  out.u32(done.arguments.count);
  write_acl_entries(out, acls->access, kAccessEntries, done);
  if (acls->inherited) return write_acl_entries(out, *acls->inherited, kDefaultEntries, done);
  out.u32(0).u32(0);
}

}  // namespace cairn::nfs::v3
