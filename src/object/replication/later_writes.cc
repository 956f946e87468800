#include "object/replication/later_writes.h"

namespace cairn::object {
namespace {

// A client that edits a replica in place keeps its origin and its size.
Task<Result<void>> detect_rewrite_of(ReplicationContext* context, const ReplicationLink* link, RemoteKey* key,
                                     const RemoteVersion* top) {
  for (RemoteVersion& version : key->versions) {
    if (version.entry.size != top->entry.size || version.entry.etag == top->entry.etag) continue;
    CO_TRY(co_await identify_if_present(link, key->key, &version));
  }
  const Result<bool> compared = co_await detect_rewrites(context, link, key);
  if (!compared && compared.code() != Errc::corrupt) co_return compared.error();
  co_return Result<void>();
}

bool is_later_write(const RemoteVersion& top, const ObjectInfo& newest, uint32_t own_cluster_crc) {
  const int64_t newest_unix_ns =
      creation_unix_ns({.sequence = imported_sequence(newest), .modified_unix_ns = newest.modified_unix_ns});
  if (!top.origin)
    return unquoted_etag(top.entry.etag) != newest.etag && seconds(top.entry.modified_unix_s).ns > newest_unix_ns;
  // A later version of this cluster's has been deleted here by its id.
  return top.cluster_crc != own_cluster_crc && top.origin->sequence > imported_sequence(newest) &&
         creation_unix_ns(*top.origin) > newest_unix_ns;
}

}  // namespace

Task<Result<void>> require_no_later_write(ReplicationContext* context, const ReplicationLink* link, std::string key) {
  CO_TRY(RemoteKey listed, co_await list_remote_key(link, key, Listed::last_arrivals));
  CO_TRY(const RemoteVersion* const top, co_await last_arrival(link, &listed));
  // Another Cairn puts a version in its old place.
  if (top == nullptr || top->entry.is_delete_marker ||
      parse_version(top->entry.version_id).value_or(kNullVersion) != kNullVersion)
    co_return Result<void>();
  if (top->origin && unquoted_etag(top->entry.etag) != top->origin->etag)
    CO_TRY(co_await detect_rewrite_of(context, link, &listed, top));
  const ListQuery query{.prefix = key, .max_keys = 1, .end_before = key + '\0'};
  CO_TRY(const ListResult newest, co_await context->store.list_versions(link->name(), query, link->call));
  if (newest.objects.empty() || !is_later_write(*top, newest.objects.front(), context->cluster_crc()))
    co_return Result<void>();
  co_return Error(Errc::unsupported,
                  "a new copy would hide a later write at the remote; pull the bucket or write the key again, "
                  "and retry");
}

}  // namespace cairn::object
