#include "object/replication/pull/originals.h"

#include <algorithm>
#include <map>
#include <ranges>

#include "object/keys.h"
#include "object/replication/checks/read_back.h"

namespace cairn::object {
namespace {

using SequenceByFingerprint = std::map<uint64_t, uint64_t>;

// One that has been sent again has the sequence of that copy's origin.
bool needs_place(const PlannedImport& planned) { return planned.version.original != 0 && planned.copies.empty(); }

Task<Result<void>> find_pulled(ReplicationContext* context, const ReplicationLink* link, std::string key,
                               SequenceByFingerprint* pulled) {
  for (ListQuery query{.prefix = key, .end_before = key + '\0'};;) {
    CO_TRY(const ListResult page, co_await context->store.list_versions(link->name(), query, link->call));
    for (const ObjectInfo& version : page.objects) {
      if (const auto found = pulled->find(version.replication.original); found != pulled->end())
        found->second = std::max(found->second, version.sequence);
    }
    if (!page.advance(query)) co_return Result<void>();
  }
}

Task<Result<bool>> is_taken(ReplicationContext* context, const ReplicationLink* link, std::string key,
                            uint64_t sequence, const remote::ListEntry* entry) {
  CO_TRY(const auto record, co_await context->objects.find_at(link->name(), key, sequence, link->call));
  if (!record) co_return false;
  if (record->delete_marker || entry->is_delete_marker) co_return record->delete_marker != entry->is_delete_marker;
  if (record->replication.original != 0 || record->data.size != entry->size) co_return true;
  // It may be this write, pulled from a remote that has a replica of it.
  if (record->etag == unquoted_etag(entry->etag) || record->encryption.mode == EncryptionMode::customer)
    co_return false;
  // The ETag of an encrypted object is not that of its data.
  CO_TRY(const auto compared, co_await compare_with_copy(context, link, {key, record->version()}, entry));
  co_return compared == CopyComparison::different;
}

}  // namespace

Task<Result<bool>> place_originals(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                   std::vector<PlannedImport>* plan) {
  SequenceByFingerprint pulled;
  for (const PlannedImport& planned : *plan) {
    if (needs_place(planned)) pulled.emplace(planned.version.original, 0);
  }
  if (pulled.empty() || key.size() > keys::kMaxObjectKey) co_return true;
  CO_TRY(co_await find_pulled(context, link, key, &pulled));
  // For each that is new, the lowest sequence of the newer ones that can't move.
  std::map<const PlannedImport*, uint64_t> ceilings;
  uint64_t ceiling = UINT64_MAX;
  for (PlannedImport& planned : *plan) {
    uint64_t& sequence = planned.version.sequence;
    // If it is too low, the earlier pull could not read the version that it supersedes.
    if (needs_place(planned) && pulled.at(planned.version.original) < sequence) {
      ceilings.emplace(&planned, ceiling);
      continue;
    }
    if (needs_place(planned)) sequence = pulled.at(planned.version.original);
    ceiling = std::min(ceiling, sequence);
  }
  uint64_t below = 0;
  for (PlannedImport& planned : std::views::reverse(*plan)) {
    uint64_t& sequence = planned.version.sequence;
    if (const auto limit = ceilings.find(&planned); limit != ceilings.end()) {
      if (below >= sequence && below + 1 < limit->second) sequence = below + 1;
      for (; sequence < limit->second; ++sequence) {
        CO_TRY(const bool taken, co_await is_taken(context, link, key, sequence, planned.entry));
        if (!taken) break;
      }
      if (sequence >= limit->second) planned.entry = nullptr;
    }
    if (planned.entry != nullptr) below = std::max(below, sequence);
  }
  co_return std::erase_if(*plan, [](const PlannedImport& planned) { return planned.entry == nullptr; }) == 0;
}

}  // namespace cairn::object
