#include "client_keys/file_rights.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "file/chunk_grants.h"

namespace cairn::client_keys {
namespace {

namespace op = file::op;

constexpr size_t kMaxKnownFamilies = 65'536;
// One file system without a leader must not block the key's others.
constexpr Duration kOwnerSearchTimeout = milliseconds(250);

}  // namespace

bool has_file_system(const KeyRecord& key, Id128 id) {
  return std::ranges::count(key.file_systems, id, &Resource::id) > 0;
}

bool allows_file_request(const KeyRecord& key, const file::Request& request) {
  if (!has_file_system(key, request.file_system) || request.caller.smb) return false;
  const file::Operation& operation = request.operation;
  // A claimant replaces the sessions of an NFS client, and a deny mode locks others out.
  if (const auto* begin = std::get_if<op::BeginSession>(&operation)) return begin->claimant.client == 0;
  if (const auto* open = std::get_if<op::Open>(&operation)) return (open->share | open->added).deny == 0;
  if (const auto* renew = std::get_if<op::RenewSession>(&operation))
    return std::ranges::all_of(renew->open_files, [](const file::HeldFile& held) { return held.share.deny == 0; });
  if (file::is_any_of<op::GetAttributes, op::Lookup, op::ReadLink, op::ReadDirectory, op::BeginRead, op::Seek,
                      op::GetXattr, op::ListXattrs, op::Describe, op::Close, op::SetLock, op::EndSession>(operation))
    return true;
  return !key.read_only &&
         file::is_any_of<op::SetAttributes, op::Create, op::Link, op::Remove, op::Rename, op::Exchange, op::Extend,
                         op::SetXattr, op::BeginWrite, op::InstallChunk, op::InstallWrite, op::EndWrite,
                         op::BeginAppend, op::EndAppend, op::BeginClone, op::InstallClone>(operation);
}

void FileRights::expire() {
  const Time now = files_.loop().now();
  std::erase_if(writable_until_, [now](const auto& one) { return one.second <= now; });
  if (owners_.size() > kMaxKnownFamilies) owners_.clear();
}

Task<Result<bool>> FileRights::ask_leader(Id128 file_system, Id128 chunk, ChunkAccess access,
                                          client::CallContext context) {
  const Time asked = files_.loop().now();
  CO_TRY(const file::ChunkRights rights, co_await files_.check_chunk(file_system, chunk, context));
  if (rights.owns_family == 0) co_return false;
  owners_[file::family_of_chunk(chunk)] = file_system;
  if (access != ChunkAccess::write) co_return true;
  const Time until = asked + milliseconds(rights.writable_ms.get());
  writable_until_[chunk] = until;
  co_return files_.loop().now() < until;
}

Task<Result<bool>> FileRights::allows(const KeyRecord& key, Id128 chunk, ChunkAccess access,
                                      client::CallContext context) {
  if (const auto owner = owners_.find(file::family_of_chunk(chunk)); owner != owners_.end()) {
    if (!has_file_system(key, owner->second)) co_return false;
    if (access != ChunkAccess::write) co_return true;
    const auto until = writable_until_.find(chunk);
    if (until != writable_until_.end() && files_.loop().now() < until->second) co_return true;
    co_return co_await ask_leader(owner->second, chunk, access, context);
  }
  Result<bool> outcome = false;
  for (const Resource& file_system : key.file_systems) {
    if (key.file_systems.size() > 1) context.deadline = files_.loop().now() + kOwnerSearchTimeout;
    Result<bool> allowed = co_await ask_leader(file_system.id, chunk, access, context);
    if (allowed.value_or(false)) co_return true;
    if (!allowed.has_value()) outcome = std::move(allowed);
  }
  co_return outcome;
}

}  // namespace cairn::client_keys
