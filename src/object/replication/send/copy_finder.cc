#include "object/replication/send/copy_finder.h"

#include <algorithm>

namespace cairn::object {

Task<Result<std::vector<const RemoteVersion*>>> CopyFinder::find(const ReplicationLink* link, RemoteKey* listed,
                                                                 const ObjectInfo* info) {
  const uint64_t sequence = imported_sequence(*info);
  const std::string id = format_version(sequence);
  const auto has_id = [&](const RemoteVersion& version) { return version.entry.version_id == id; };
  const bool keeps_ids = std::ranges::any_of(listed->versions, has_id);
  // A client wrote it at the remote, and a pull brought it here.
  const auto is_original = [&](const remote::ListEntry& entry) {
    return keeps_ids ? unquoted_etag(entry.etag) == info->etag : fingerprint(entry) == info->replication.original;
  };
  std::vector<const RemoteVersion*> copies;
  for (RemoteVersion& version : listed->versions) {
    if (version.entry.is_delete_marker || version.entry.size != info->size || (keeps_ids && !has_id(version))) continue;
    if (!version.identified) {
      std::pair identity(fingerprint(version.entry), version.entry.etag);
      if (const auto known = sequences_.find(identity); known != sequences_.end() && known->second != sequence)
        continue;
      CO_TRY(const bool is_present, co_await identify_if_present(link, listed->key, &version));
      if (!is_present) continue;
      // The null version can be overwritten.
      if (version.origin && version.entry.version_id != "null")
        sequences_[std::move(identity)] = version.origin->sequence;
    }
    if (version.origin ? version.origin->sequence == sequence : is_original(version.entry)) copies.push_back(&version);
  }
  std::ranges::sort(copies, {}, [](const RemoteVersion* copy) {
    return std::pair(copy->origin ? int64_t{copy->origin->edits} : -1, copy);
  });
  co_return copies;
}

}  // namespace cairn::object
