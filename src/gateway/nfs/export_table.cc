#include "gateway/nfs/export_table.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/sha256.h"
#include "file/exports.h"

namespace cairn::nfs {
namespace {

constexpr size_t kMaxCachedFileSystems = 4096;
constexpr size_t kMaxCachedClients = 4096;

void squash_root(file::Caller& caller) {
  if (caller.uid == 0) caller.uid = kNobody;
  if (caller.gid == 0) caller.gid = kNobody;
  std::ranges::replace(caller.groups, 0U, kNobody);
}

bool admits(const file::Export* rule, const Address& peer) {
  return rule != nullptr && (!rule->privileged_ports || peer.port() < kFirstUnprivilegedPort);
}

// With the groups that the client has sent.
Grant make_grant(Id128 file_system, const file::Config& config, const file::Export& rule, const RpcCall& call) {
  Grant grant{file_system, config.handle_key, config.exports_revision, rule.read_only, call.head.caller};
  if (rule.root_squash) squash_root(grant.caller);
  return grant;
}

void replace_groups(file::Caller& caller, GroupCache::Groups groups, bool root_squash) {
  caller.groups = std::move(groups);
  if (root_squash) squash_root(caller);
}

}  // namespace

const file::Export* ExportTable::export_for(Entry& entry, const Address& peer) {
  if (entry.by_client.size() >= kMaxCachedClients) entry.by_client.clear();
  const auto [known, is_new] = entry.by_client.try_emplace(host_of(peer));
  if (is_new) known->second = file::find_export(entry.config.exports, peer);
  return known->second;
}

std::optional<Grant> ExportTable::admit_from_cache(Id128 file_system, const RpcCall& call) {
  const auto found = entries_.find(file_system);
  if (found == entries_.end()) return std::nullopt;
  const file::Export* rule = export_for(found->second, call.peer);
  if (!admits(rule, call.peer)) return std::nullopt;
  Grant grant = make_grant(file_system, found->second.config, *rule, call);
  if (!rule->server_groups) return grant;
  const GroupCache::Groups* groups = groups_.find(grant.caller.uid);
  if (groups == nullptr) return std::nullopt;
  replace_groups(grant.caller, *groups, rule->root_squash);
  return grant;
}

Task<file::FsResult<Grant>> ExportTable::admit(Id128 file_system, const RpcCall& call, client::CallContext context) {
  file::Reply reply = co_await files_.call({.file_system = file_system, .operation = file::op::Describe()}, context);
  if (reply.status == file::Status::stale) entries_.erase(file_system);
  if (!reply.ok()) co_return reply.status;
  if (entries_.size() >= kMaxCachedFileSystems) entries_.clear();
  reply.config->snapshots.clear();
  const auto known = entries_.find(file_system);
  if (known == entries_.end() || known->second.config.exports_revision != reply.config->exports_revision)
    groups_.expire();
  Entry& entry = entries_.insert_or_assign(file_system, Entry{*std::move(reply.config)}).first->second;
  if (const file::Export* rule = export_for(entry, call.peer); admits(rule, call.peer)) {
    Grant grant = make_grant(file_system, entry.config, *rule, call);
    if (!rule->server_groups) co_return grant;
    const bool root_squash = rule->root_squash;  // The entry may be replaced during the lookup.
    CO_TRY(GroupCache::Groups groups, co_await groups_.load(grant.caller.uid, context));
    replace_groups(grant.caller, std::move(groups), root_squash);
    co_return grant;
  }
  if (const auto left_out = refusals_.open(files_.loop().now())) {
    LOG(warn, "nfs: refused {0} access to file system {1}: {2}; see 'cairn fs allow {1} --help'{3}",
        call.peer.to_string(), entry.config.name,
        export_for(entry, call.peer) == nullptr ? "it is not exported to that address"
                                                : "its export has --privileged-ports, and that port is above 1023",
        *left_out);
  }
  co_return file::Status::access_denied;
}

bool ExportTable::is_authentic(const Handle& handle, const Grant& grant) {
  Handle& known = authentic_[handle.inode % authentic_.size()];
  if (equal_secret(known.bytes(), handle.bytes())) return true;
  if (!handle.is_signed_with(grant.handle_key)) return false;
  known = handle;
  return true;
}

}  // namespace cairn::nfs
