// Operations that set or return the current file handle.
#include <utility>

#include "file/catalog.h"
#include "gateway/nfs/v4/operations/operations.h"

namespace cairn::nfs::v4 {
namespace {

Task<Done> look_up(Compound& compound, std::string name) {
  if (compound.current->is_pseudo_root()) {
    const auto found = co_await file::Catalog(compound.shared.files).find(std::move(name), compound.context());
    if (!found) co_return found.code() == Errc::not_found ? Code::noent : code_of(file::status_of(found.error()));
    co_return co_await compound.enter(found->id, {});
  }
  CO_TRY(const file::Reply reply, co_await compound.require(file::op::Lookup{std::move(name)}));
  compound.current = Target{std::move(compound.current->grant), reply.node, reply.file.after};
  co_return Done();
}

Task<Done> look_up_parent(Compound& compound) {
  CO_TRY(const Target* target, compound.target());
  if (target->is_pseudo_root()) co_return Code::noent;
  if (target->node != file::Node()) co_return co_await look_up(compound, "..");
  compound.current = Target();
  co_return Done();
}

// It uses the current file handle up.
void write_flavors(Compound& compound) {
  constexpr uint32_t kAuthSysFlavor = 1;
  compound.out.u32(1).u32(kAuthSysFlavor);
  compound.current.reset();
}

Task<Done> read_link(Compound& compound) {
  CO_TRY(const Target* target, compound.target());
  if (target->is_pseudo_root()) co_return Code::wrong_type;
  CO_TRY(const file::Reply reply, co_await compound.require(file::op::ReadLink()));
  compound.out.opaque(reply.data);
  co_return Done();
}

}  // namespace

Task<Done> perform(Compound& compound, const args::Nothing& /*operation*/) {
  switch (compound.opcode()) {
    case Opcode::putrootfh:
    case Opcode::putpubfh:
      compound.current = Target();
      break;
    case Opcode::getfh:
      CO_TRY(compound.target());
      compound.out.opaque(compound.current->grant.handle_of(compound.current->node).bytes());
      break;
    case Opcode::savefh:
      CO_TRY(compound.target());
      compound.saved = compound.current;
      break;
    case Opcode::restorefh:
      if (!compound.saved) co_return Code::nofilehandle;
      compound.current = compound.saved;
      break;
    case Opcode::lookupp:
      co_return co_await look_up_parent(compound);
    default:
      ASSERT(compound.opcode() == Opcode::readlink);
      co_return co_await read_link(compound);
  }
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::PutHandle& operation) {
  const std::optional<Handle> handle = Handle::parse(operation.handle);
  if (!handle) co_return Code::badhandle;
  if (handle->file_system.is_zero()) {
    compound.current = Target();
    co_return Done();
  }
  CO_TRY(co_await compound.enter(handle->file_system, handle->node()));
  co_return compound.shared.exports.is_authentic(*handle, compound.current->grant) ? Done() : Code::stale;
}

Task<Done> perform(Compound& compound, const args::Lookup& operation) {
  CO_TRY(compound.target());
  CO_TRY(std::string name, entry_name(operation.name));
  CO_TRY(co_await look_up(compound, std::move(name)));
  if (compound.opcode() == Opcode::secinfo) write_flavors(compound);
  co_return Done();
}

Task<Done> perform(Compound& compound, const args::SecurityInfo& operation) {
  CO_TRY(compound.target());
  if (operation.of_parent) CO_TRY(co_await look_up_parent(compound));
  write_flavors(compound);
  co_return Done();
}

}  // namespace cairn::nfs::v4
