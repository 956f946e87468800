// The operations of protocol.h, as functions of a transaction.
#pragma once

#include <cstdint>

#include "file/leader/transaction.h"
#include "file/protocol.h"

namespace cairn::file {

// How deep a directory may be moved. Each ancestor is read, to exclude a loop.
inline constexpr uint32_t kMaxDirectoryDepth = 1024;

struct Call {
  Transaction& transaction;
  const Request& request;
  Reply& reply;
};

FsResult<void> run_operation(const Call& call);
// The reply to a request that has succeeded before, with `inode` as its Reply::node.
FsResult<void> repeat_operation(const Call& call, uint64_t inode);
// After ReadDirectory, when the stored entries have been added to the reply.
FsResult<void> finish_listing(const Call& call);

// attributes.cc
FsResult<void> perform(const Call& call, const op::GetAttributes& operation);
FsResult<void> perform(const Call& call, const op::SetAttributes& operation);
FsResult<void> perform(const Call& call, const op::Extend& operation);
FsResult<void> perform(const Call& call, const op::ReadLink& operation);
FsResult<void> perform(const Call& call, const op::GetXattr& operation);
FsResult<void> perform(const Call& call, const op::SetXattr& operation);
FsResult<void> perform(const Call& call, const op::ListXattrs& operation);
FsResult<void> perform(const Call& call, const op::ReadXattrs& operation);
FsResult<void> perform(const Call& call, const op::GetAcls& operation);
FsResult<void> perform(const Call& call, const op::SetAcls& operation);
// directories.cc
FsResult<void> perform(const Call& call, const op::Lookup& operation);
FsResult<void> perform(const Call& call, const op::ReadDirectory& operation);
FsResult<void> perform(const Call& call, const op::Create& operation);
FsResult<void> perform(const Call& call, const op::Link& operation);
FsResult<void> perform(const Call& call, const op::Remove& operation);
FsResult<void> perform(const Call& call, const op::Rename& operation);
FsResult<void> perform(const Call& call, const op::Exchange& operation);
// data.cc
FsResult<void> perform(const Call& call, const op::BeginRead& operation);
FsResult<void> perform(const Call& call, const op::BeginWrite& operation);
FsResult<void> perform(const Call& call, const op::InstallChunk& operation);
FsResult<void> perform(const Call& call, const op::InstallWrite& operation);
FsResult<void> perform(const Call& call, const op::EndWrite& operation);
FsResult<void> perform(const Call& call, const op::Seek& operation);
FsResult<void> perform(const Call& call, const op::BeginClone& operation);
FsResult<void> perform(const Call& call, const op::InstallClone& operation);
// Plans a copy without the bytes beyond the mapping's length. Step::none: the file no longer has the chunk there.
FsResult<void> plan_trim(const Call& call, uint64_t offset, Id128 chunk, uint64_t map_epoch);
// appends.cc
FsResult<void> perform(const Call& call, const op::BeginAppend& operation);
FsResult<void> perform(const Call& call, const op::EndAppend& operation);
// sessions.cc
FsResult<void> perform(const Call& call, const op::BeginSession& operation);
FsResult<void> perform(const Call& call, const op::RenewSession& operation);
FsResult<void> perform(const Call& call, const op::EndSession& operation);
FsResult<void> perform(const Call& call, const op::Open& operation);
FsResult<void> perform(const Call& call, const op::Close& operation);
FsResult<void> hold_open(Transaction& transaction, uint64_t inode, const Hold& hold);
// For reads, writes and truncations. Errors: share_denied, by another session than the request's.
FsResult<void> require_not_denied(const Call& call, Node node, uint32_t access);
// locks.cc
FsResult<void> perform(const Call& call, const op::SetLock& operation);
// administration.cc
FsResult<void> perform(const Call& call, const op::Format& operation);
FsResult<void> perform(const Call& call, const op::Describe& operation);
FsResult<void> perform(const Call& call, const op::SetQuota& operation);
FsResult<void> perform(const Call& call, const op::SetExport& operation);
FsResult<void> perform(const Call& call, const op::SetExportWithGroups& operation);
FsResult<void> perform(const Call& call, const op::CreateSnapshot& operation);
FsResult<void> perform(const Call& call, const op::AwaitSnapshot& operation);
FsResult<void> perform(const Call& call, const op::RemoveSnapshot& operation);
FsResult<void> perform(const Call& call, const op::Destroy& operation);
FsResult<void> perform(const Call& call, const op::CreateLabeledSnapshot& operation);
FsResult<void> perform(const Call& call, const op::HoldSnapshot& operation);
// restores.cc
FsResult<void> perform(const Call& call, const op::Fence& operation);
FsResult<void> perform(const Call& call, const op::Publish& operation);
FsResult<void> perform(const Call& call, const op::ImportInode& operation);
FsResult<void> perform(const Call& call, const op::ImportName& operation);
FsResult<void> perform(const Call& call, const op::ImportXattr& operation);

}  // namespace cairn::file
