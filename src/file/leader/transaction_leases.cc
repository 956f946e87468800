// The part of Transaction that recalls and grants leases. It goes by the records that an operation reads and writes, so
// no operation can forget a recall.
#include <algorithm>

#include "file/leader/keys.h"
#include "file/leader/transaction.h"
#include "file/leases/metadata_key.h"

namespace cairn::file {
namespace {

// As it is before the transaction. A record that is not cached is new.
template <typename Record>
std::optional<Record> record_before(RecordCache& cache, const std::string& key) {
  const std::optional<RecordCache::Entry> entry = cache.find(key);
  if (!entry || !entry->value) return std::nullopt;
  Result<Record> record = unseal_record<Record>(*entry->value);
  return record ? std::optional(*std::move(record)) : std::nullopt;
}

// The leases on its file that a request is in conflict with, even if it changes no attribute.
LeaseKinds conflicts_of(const Operation& operation) {
  if (is_any_of<op::BeginWrite, op::BeginAppend>(operation)) return kContentLeases;
  const auto* open = std::get_if<op::Open>(&operation);
  if (open != nullptr && open->added.conflicts_with({kMayRead, kMayWrite})) return kOpenLease;
  const auto* lock = std::get_if<op::SetLock>(&operation);
  return lock != nullptr && lock->lock.kind == Lock::Kind::exclusive ? kOpenLease : 0;
}

// A truncation to the stored size counts as a change of data, because a buffer may have more.
bool changes_only_metadata(const Operation& operation) {
  if (const auto* change = std::get_if<op::SetAttributes>(&operation)) return !change->changes.size;
  if (const auto* create = std::get_if<op::Create>(&operation)) return !create->initial.size;
  return is_any_of<op::SetXattr, op::Extend, op::SetAcls>(operation);
}

FsResult<bool> grants_privileges(Transaction& transaction, uint64_t number) {
  TRY(const std::optional<Inode> inode, transaction.find<Inode>(keys::inode(number)));
  if (!inode) return false;
  if ((inode->attributes.mode & (kSetUid | kSetGid)) != 0) return true;
  if (!inode->has_xattrs) return false;
  TRY(const std::optional<Xattrs> xattrs, transaction.find<Xattrs>(keys::xattrs(number)));
  return xattrs && std::ranges::count(xattrs->list, "security.capability", &Xattr::name) != 0;
}

// Refuses a buffered change that others have outdated since its holder's lease expired.
FsResult<void> check_late_flush(Transaction& transaction, const LeaseTable& leases, const Request& request) {
  const bool has_new_data = leases.is_overwritten(request.node.inode, request.claim);
  if (!has_new_data && !leases.is_overwritten(metadata_key_of(request.node.inode), request.claim)) return {};
  if (is_any_of<op::SetAttributes, op::SetXattr>(request.operation)) return Status::io_error;
  const bool overwrites = std::holds_alternative<op::BeginWrite>(request.operation);
  if (overwrites && has_new_data) return Status::io_error;
  if (!overwrites && !std::holds_alternative<op::BeginAppend>(request.operation)) return {};
  // Privileges are meant for the content that their grantor has seen.
  TRY(const bool is_privileged, grants_privileges(transaction, request.node.inode));
  if (is_privileged) return Status::io_error;
  return {};
}

}  // namespace

FsResult<void> Transaction::wait_unless(bool is_free) {
  awaits_recall_ |= !is_free;
  if (awaits_recall_) return Status::not_cached;
  return {};
}

FsResult<void> Transaction::serve(const Request& request) {
  LeaseTable& leases = state_.leases;
  const Operation& operation = request.operation;
  if (request.claim.flushes) {
    leases.note_flush(request.claim);
    TRY(check_late_flush(*this, leases, request));
  }
  if (!leases.has_holders()) return {};
  request_ = &request;
  // A snapshot must have the buffered writes, and a new quota or export must not fail them.
  if (is_any_of<op::CreateSnapshot, op::SetQuota, op::SetExport, op::SetExportWithGroups, op::CreateLabeledSnapshot,
                op::Fence>(operation)) {
    return wait_unless(leases.recall_everywhere(kWriteLease));
  }
  const LeaseKinds kinds = conflicts_of(operation);
  return wait_unless(kinds == 0 || request.node.snapshot != 0 ||
                     leases.recall(request.node.inode, kinds, request.claim));
}

FsResult<void> Transaction::note_inode_read(uint64_t inode) {
  if (!request_->claim.holder.is_zero()) read_inodes_.push_back(inode);
  return wait_unless(state_.leases.recall(inode, kWriteLease, request_->claim));
}

FsResult<void> Transaction::recall_for_changes() {
  LeaseTable& leases = state_.leases;
  if (!leases.has_holders() || state_.header.destroyed) return {};
  const LeaseClaim claim = request_ != nullptr ? request_->claim : LeaseClaim();
  bool is_free = !header.destroyed || leases.recall_everywhere(kAllLeases);
  std::vector<uint64_t> written;
  for (const kv::Mutation& write : writes_) {
    if (write.key.front() == keys::kName) {
      if (const auto name = record_before<Name>(state_.cache, write.key))
        is_free &= leases.recall(name->inode, kNameLease, claim);
    }
    if (write.key.front() != keys::kInode) continue;
    const uint64_t inode = keys::number_at<8>(write.key, 1);
    const Attributes before = record_before<Inode>(state_.cache, write.key).value_or(Inode()).attributes;
    const Inode after = write.value ? unseal_record<Inode>(*write.value).value_or(Inode()) : Inode();
    const bool is_gone = !write.value || after.dead;
    if (!is_gone && before.fields() == after.attributes.fields()) continue;
    is_free &= leases.recall(inode, is_gone ? kAllLeases : kContentLeases, claim);
    changed_inodes_.emplace_back(inode, before.ctime != 0 ? before.ctime : after.attributes.ctime);
    // A read changes the times too, after a failover. It has no completion.
    if (completion_ && before.links == after.attributes.links &&
        !is_any_of<op::Rename, op::Exchange>(request_->operation))
      written.push_back(changes_only_metadata(request_->operation) ? metadata_key_of(inode) : inode);
  }
  TRY(wait_unless(is_free));
  for (const auto& [inode, ctime] : changed_inodes_) leases.note_change(inode, claim);
  for (const uint64_t inode : written) leases.note_write(inode, claim);
  // In the same batch, so that no later leader has this change without knowing whose buffer it has outdated.
  if (!header.destroyed) store_changed_holders();
  return {};
}

void Transaction::store_changed_holders() {
  const std::optional<LeaseHolders> holders = state_.leases.take_changed_holders();
  if (!holders) return;
  std::string key(keys::kLeaseHolders);
  holders->list.empty() ? erase(std::move(key)) : put(std::move(key), *holders);
  (void)edit_settings();  // Every later result waits for this batch.
  commit_now();
}

LeaseKinds Transaction::possible_leases(uint64_t number, const Inode& inode, bool changed) const {
  LeaseKinds kinds = kNameLease | kReadLease;
  if (inode.attributes.type != FileType::regular) return kinds;
  const Operation& operation = request_->operation;
  if (changed && (is_write(operation) || std::holds_alternative<op::Create>(operation))) kinds |= kWriteLease;
  const Activity& activity = state_.activity;
  // Its data may change before its ctime does.
  if (!is_write(operation) && activity.has_admitted_write(number)) return kNameLease;
  if (!inode.has_locks && !activity.may_be_written(number) && activity.conflicts(number, {kMayRead, kMayWrite}).empty())
    kinds |= kOpenLease;
  return kinds;
}

LeaseGrants Transaction::grant_leases(bool succeeded) {
  LeaseTable& leases = state_.leases;
  if (request_ == nullptr || is_repeated_ || !leases.is_active(request_->claim)) return {};
  LeaseGrants grants{leases.next_sequence()};
  const bool reports_open = request_->claim.flushes && std::holds_alternative<op::Open>(request_->operation);
  if (reports_open || (!succeeded && !writes_.empty())) return grants;
  // A read of no bytes comes from CachingClient::lease_data().
  const auto* read = std::get_if<op::BeginRead>(&request_->operation);
  const bool despite_contention = read != nullptr && read->length == 0;
  std::vector<uint64_t> inodes = std::exchange(read_inodes_, {});
  for (const auto& [inode, ctime] : changed_inodes_) inodes.push_back(inode);
  std::ranges::sort(inodes);
  inodes.erase(std::unique(inodes.begin(), inodes.end()), inodes.end());
  for (const uint64_t number : inodes) {
    const auto change = std::ranges::find(changed_inodes_, number, &std::pair<uint64_t, int64_t>::first);
    const bool changed = change != changed_inodes_.end();
    LeasedFile file{.inode = number, .ctime_before = changed ? change->second : 0};
    const std::optional<Inode> inode = find<Inode>(keys::inode(number)).value_or(std::nullopt);
    if (inode && !inode->dead) {
      file.kinds = leases.grant(number, possible_leases(number, *inode, changed), request_->claim, despite_contention);
      file.attributes = inode->attributes;
      file.has_xattrs = inode->has_xattrs;
      file.has_entries = inode->entries > 0;
    } else if (changed) {
      leases.note_removal(number, request_->claim);
    }
    if (changed || file.kinds != 0) grants.files.push_back(file);
  }
  return grants;
}

}  // namespace cairn::file
