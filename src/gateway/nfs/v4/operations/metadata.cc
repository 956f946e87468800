// Operations on a file's attributes and extended attributes.
#include <algorithm>
#include <ranges>
#include <utility>
#include <vector>

#include "gateway/nfs/access.h"
#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

namespace op = file::op;

// RFC 8276 has only the user's namespace, and leaves the prefix out.
constexpr std::string_view kUserPrefix = "user.";

// The attributes that take requests of their own.
struct ExtraAttributes {
  file::Usage usage{};
  file::Aces acl{};  // empty: it is not loaded

  AttributeSource source(const Compound& compound) const {
    return compound.source_of(*compound.current, usage, acl.empty() ? nullptr : &acl);
  }
};

Task<Outcome<file::Aces>> load_aces(Compound& compound) {
  CO_TRY(Target * target, compound.target());
  if (target->is_pseudo_root()) co_return aces_of(file::AclPair{file::Acl::of_mode(0555)}, true);
  CO_TRY(const file::Reply reply, co_await compound.require(op::GetAcls()));
  const std::optional<file::AclPair> acls = file::AclPair::parse(reply.data);
  if (!acls) co_return Code::io;
  target->attributes = reply.file.after;
  co_return aces_of(*acls, reply.file.after->is_directory());
}

Task<Outcome<op::SetAcls>> acl_change_for(Compound& compound, const file::Aces& aces) {
  CO_TRY(co_await compound.load_attributes());
  const std::optional<file::AclPair> acls = posix_acls_of(aces, compound.current->attributes->is_directory());
  if (!acls) co_return Code::inval;
  co_return op::SetAcls{acls->access.bytes(), acls->inherited ? acls->inherited->bytes() : std::string()};
}

Task<Outcome<ExtraAttributes>> load_for(Compound& compound, const Bitmap& wanted) {
  ExtraAttributes extra;
  if (has_acl(wanted)) {
    CO_TRY(extra.acl, co_await load_aces(compound));
  }
  CO_TRY(co_await compound.load_attributes());
  if (!needs_usage(wanted) || compound.current->is_pseudo_root()) co_return extra;
  CO_TRY(const file::Reply reply, co_await compound.require(op::Describe()));
  extra.usage = reply.usage;
  co_return extra;
}

Outcome<std::string> xattr_name(std::string_view name) {
  if (name.empty()) return Code::inval;
  return std::string(kUserPrefix).append(name);
}

}  // namespace

Task<Done> perform(Compound& compound, const args::Access& operation) {
  enum XattrRight : uint32_t { kReadXattr = 0x40, kWriteXattr = 0x80, kListXattrs = 0x100 };
  CO_TRY(co_await compound.load_attributes());
  const Target& target = *compound.current;
  uint32_t known = kReadData | kModify | kExtend | (target.attributes->is_directory() ? kSearch | kDelete : kExecute);
  if (compound.arguments.minor_version > 1) known |= kReadXattr | kWriteXattr | kListXattrs;
  uint32_t rights =
      target.is_pseudo_root() ? kReadData | kSearch : rights_to(target.grant, target.node, *target.attributes);
  if ((rights & kReadData) != 0) rights |= kReadXattr | kListXattrs;
  if ((rights & kModify) != 0) rights |= kWriteXattr;
  compound.out.u32(operation.rights & known).u32(operation.rights & known & rights);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::GetAttributes& operation) {
  CO_TRY(const ExtraAttributes extra, co_await load_for(compound, operation.wanted));
  CO_TRY(check_readable(operation.wanted));
  write_attributes(compound.out, operation.wanted, extra.source(compound));
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::Verify& operation) {
  CO_TRY(const ExtraAttributes extra, co_await load_for(compound, operation.attributes.mask));
  CO_TRY(const bool same, has_attributes(extra.source(compound), operation.attributes));
  if (same != (compound.opcode() == Opcode::verify)) co_return same ? Code::same : Code::not_same;
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::SetAttributes& operation) {
  CO_TRY(Target * target, co_await compound.target_to_change());
  file::Aces aces;
  CO_TRY(file::AttributeChanges changes, read_changes(operation.attributes, compound.arguments.minor_version, &aces));
  if (has_umask(operation.attributes.mask)) co_return Code::inval;
  Id128 session;
  if (changes.size) {
    CO_TRY(session, compound.session_for(*target, operation.state, file::kMayWrite));
  }
  std::optional<op::SetAcls> acls;
  if (has_acl(operation.attributes.mask)) {
    CO_TRY(acls, co_await acl_change_for(compound, aces));
  }
  file::Reply reply;
  if (!acls || operation.attributes.mask.count() > 1) {
    CO_TRY(reply, co_await compound.require(op::SetAttributes{changes}, {}, session));
  }
  // The ACL comes last, and so overrides a mode (RFC 8881 section 6.4.1.3).
  if (acls) {
    CO_TRY(reply, co_await compound.require(*std::move(acls), compound.id_of_step(1)));
  }
  target->attributes = reply.file.after;
  write_bitmap(compound.out, operation.attributes.mask);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::GetXattr& operation) {
  CO_TRY(const Target* target, compound.target());
  CO_TRY(std::string name, xattr_name(operation.name));
  if (target->is_pseudo_root()) co_return Code::noxattr;
  CO_TRY(const file::Reply reply, co_await compound.require(op::GetXattr{std::move(name)}));
  compound.out.opaque(reply.data);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::SetXattr& operation) {
  CO_TRY(co_await compound.target_to_change());
  op::SetXattr change{.must_exist = operation.mode == args::SetXattr::kReplace,
                      .must_be_new = operation.mode == args::SetXattr::kCreate};
  CO_TRY(change.name, xattr_name(operation.name));
  if (operation.value.value_or("").size() > file::kMaxXattrBytes) co_return Code::xattr2big;
  if (operation.value) change.value = std::string(*operation.value);
  CO_TRY(const file::Reply reply, co_await compound.require(std::move(change)));
  write_change(compound.out, reply.file);
  co_return Done();
}

// The cookie is the number of names that have been returned.
Task<Done> perform(Compound& compound, const args::ListXattrs& operation) {
  constexpr size_t kFixedBytes = 16;
  CO_TRY(const Target* target, compound.target());
  file::Reply reply;
  if (!target->is_pseudo_root()) {
    CO_TRY(reply, co_await compound.require(op::ListXattrs()));
  }
  std::vector<std::string_view> names;
  for (const auto range : std::views::split(reply.data, '\0')) {
    if (const std::string_view name(range); name.starts_with(kUserPrefix))
      names.push_back(name.substr(kUserPrefix.size()));
  }
  std::ranges::sort(names);
  const size_t first = std::min<uint64_t>(operation.cookie, names.size());
  size_t end = first;
  size_t bytes = kFixedBytes;
  while (end < names.size() && (bytes += sizeof(uint32_t) + xdr_padded(names[end].size())) <= operation.max_bytes)
    ++end;
  if (end == first && bytes > operation.max_bytes) co_return Code::toosmall;
  compound.out.u64(end).u32(static_cast<uint32_t>(end - first));
  for (size_t i = first; i < end; ++i) compound.out.opaque(names[i]);
  compound.out.flag(end == names.size());
  co_return Done();
}

}  // namespace cairn::nfs::v4
